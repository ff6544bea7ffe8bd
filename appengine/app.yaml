runtime: nodejs26
entrypoint: node app.mjs
inbound_services:
  - warmup
