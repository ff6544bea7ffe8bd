-- order_id is not unique, so that a message that was handled twice would show.
CREATE TABLE payments (
  line bigserial PRIMARY KEY,
  order_id text NOT NULL,
  customer text NOT NULL,
  cents integer NOT NULL,
  charge_id text NOT NULL
);
