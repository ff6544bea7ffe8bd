import base64, json, os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Service(BaseHTTPRequestHandler):
    def do_POST(self):
        envelope = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        data = base64.b64decode(envelope["message"]["data"])
        print("received", self.headers["Idempotency-Key"], data, flush=True)
        self.send_response(204)
        self.end_headers()


host = "0.0.0.0" if "K_SERVICE" in os.environ else "127.0.0.1"  # Cloud Run sets K_SERVICE.
ThreadingHTTPServer((host, int(os.getenv("PORT", "8000"))), Service).serve_forever()
