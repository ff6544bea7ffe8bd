import os
from google.cloud import pubsub_v1

options = pubsub_v1.types.PublisherOptions(enable_message_ordering=True)
publisher = pubsub_v1.PublisherClient(publisher_options=options)
topic = publisher.topic_path(os.environ["GOOGLE_CLOUD_PROJECT"], "orders")

for step in ["placed", "paid", "paid", "shipped"]:  # The second "paid" is a duplicate.
    attributes = {"ptk-key": f"order-17/{step}"}
    publisher.publish(topic, step.encode(), ordering_key="order-17", **attributes).result()

# The reminder has no ordering key, because the order's later messages would have to wait for it.
publisher.publish(topic, b"remind", **{"ptk-key": "order-17/remind", "ptk-delay-ms": "5000"}).result()
