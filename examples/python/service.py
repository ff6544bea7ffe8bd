import base64, json, os, sqlite3
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

with closing(sqlite3.connect("service.db")) as db:
    db.execute("CREATE TABLE IF NOT EXISTS handled (subscription, key, UNIQUE (subscription, key))")
    db.execute("CREATE TABLE IF NOT EXISTS events (data)")


class Service(BaseHTTPRequestHandler):
    def do_POST(self):
        envelope = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        subscription, key = envelope["subscription"], self.headers["Idempotency-Key"]
        data = base64.b64decode(envelope["message"]["data"])
        # One transaction records the key and does the work, so a repeated call changes nothing.
        with closing(sqlite3.connect("service.db")) as db, db:
            is_new = db.execute("INSERT OR IGNORE INTO handled VALUES (?, ?)", (subscription, key)).rowcount
            if is_new:
                db.execute("INSERT INTO events VALUES (?)", (data,))
        if is_new:
            print(f"received {key} {data}\n", end="", flush=True)
        self.send_response(204)
        self.end_headers()


host = "0.0.0.0" if "K_SERVICE" in os.environ else "127.0.0.1"  # Cloud Run sets K_SERVICE.
ThreadingHTTPServer((host, int(os.getenv("PORT", "8000"))), Service).serve_forever()
