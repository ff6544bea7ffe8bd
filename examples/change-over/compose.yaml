services:
  emulator:
    image: node:26
    # The project in which the package is installed.
    volumes: [".:/project:ro"]
    working_dir: /project
    command: node_modules/.bin/pubsub-toolkit emulator --host 0.0.0.0
    healthcheck:
      test: curl -fs localhost:8085/ready
      interval: 1s
      retries: 120
  app:
    build: .
    depends_on:
      emulator: { condition: service_healthy }
    environment:
      PUBSUB_EMULATOR_HOST: emulator:8085
      FIRESTORE_EMULATOR_HOST: emulator:8080
      CLOUD_TASKS_EMULATOR_HOST: emulator:8123
