# In place of: gcloud beta emulators pubsub start --host-port=localhost:8085 &
npx pubsub-toolkit emulator &
curl -fs --retry 60 --retry-delay 1 --retry-all-errors localhost:8085/ready
# In place of: $(gcloud beta emulators pubsub env-init)
eval "$(npx pubsub-toolkit emulator env)"
curl -fs -X PUT "$PUBSUB_EMULATOR_HOST/v1/projects/shop/topics/orders"
