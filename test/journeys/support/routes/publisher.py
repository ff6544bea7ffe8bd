"""Publishes the messages of a JSON file with Google's client. Each body gets its earliest due time."""
import json, os, sys, time
from datetime import datetime, timezone
from google.cloud import pubsub_v1

options = pubsub_v1.types.PublisherOptions(enable_message_ordering=True)
publisher = pubsub_v1.PublisherClient(publisher_options=options)
due_times = {}

with open(sys.argv[1]) as file:
    messages = json.load(file)

for message in messages:
    body, attributes, delay_ms = message["body"], message["attributes"], message["delayMs"]
    # A duplicate must have the same data as the original.
    due_ms = due_times.setdefault(body["id"], int(time.time() * 1000) + delay_ms)
    if delay_ms and message["hasAbsoluteTime"]:
        attributes["ptk-deliver-at"] = datetime.fromtimestamp(due_ms / 1000, timezone.utc).isoformat()
    elif delay_ms:
        attributes["ptk-delay-ms"] = str(delay_ms)
    topic = publisher.topic_path(os.environ["GOOGLE_CLOUD_PROJECT"], message["topic"])
    data = json.dumps({**body, "dueAtMs": due_ms}).encode()
    publisher.publish(topic, data, ordering_key=message["orderingKey"], **attributes).result()
