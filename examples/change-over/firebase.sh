# In place of: firebase emulators:start --only firestore,pubsub &
npx pubsub-toolkit emulator --firestore-indexes firestore.indexes.json &
curl -fs --retry 60 --retry-delay 1 --retry-all-errors localhost:8080/ready
export FIRESTORE_EMULATOR_HOST=localhost:8080 PUBSUB_EMULATOR_HOST=localhost:8085
# Between two tests, as before:
curl -fs -X DELETE "$FIRESTORE_EMULATOR_HOST/emulator/v1/projects/shop/databases/(default)/documents"
