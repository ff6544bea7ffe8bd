import base64, json, os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen


class Sink(BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["message"]
        try:
            urlopen(os.environ["CRM_URL"], base64.b64decode(message["data"]), timeout=30).close()
            self.send_response(204)
        except OSError:
            self.send_response(503)
            self.send_header("Retry-After", "5")
        self.end_headers()


ThreadingHTTPServer((os.getenv("HOST", ""), int(os.environ["PORT"])), Sink).serve_forever()
