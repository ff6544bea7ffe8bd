"""A sink that prints each call as JSON, and fails or hangs as the message's body asks."""
import base64, json, sys, threading, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

lock = threading.Lock()
recovered = threading.Event()
called = set()


class Sink(BaseHTTPRequestHandler):
    def do_POST(self):
        envelope = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        body = json.loads(base64.b64decode(envelope["message"]["data"]))
        with lock:
            if body["hangs"] and not recovered.is_set():
                answer = "hang"
            else:
                answer = 204 if body["id"] in called else body["firstAnswer"]
            called.add(body["id"])
            call = dict(body, answer=answer, path=self.path, atMs=time.time() * 1000,
                        idempotencyKey=self.headers["Idempotency-Key"], attempt=envelope.get("deliveryAttempt"))
            print(json.dumps(call), flush=True)
        if answer == "hang":
            self.rfile.read()
        elif answer != "disconnect":
            self.respond(answer)

    def do_PUT(self):
        """Later calls no longer hang. The calls that already hang never get a response."""
        recovered.set()
        self.respond(204)

    def respond(self, status):
        self.send_response(status)
        self.end_headers()


ThreadingHTTPServer.request_queue_size = 256
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Sink).serve_forever()
