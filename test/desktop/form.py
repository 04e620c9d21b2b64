"""A site with one form, which runs in the sandbox. A submission is written to /tmp/submitted as JSON."""

import json
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl

# Three columns of full height. The title names the field that has the focus, and the length of its text.
FORM = """<body onload="requestAnimationFrame(() => requestAnimationFrame(() => document.title = 'form'))">
<form method=post style="position: fixed; inset: 0; display: grid; grid-template-columns: 1fr 1fr 1fr">
<textarea name=name></textarea><textarea name=city></textarea><button style="background: #fc0; border: 0">Submit</button></form>
<style>form * { font: 24px sans-serif; min-width: 0; caret-animation: manual }</style>
<script>onclick = oninput = ({ target }) => target.name && (document.title = `${target.name} ${[...target.value].length}`)</script>"""


class Handler(BaseHTTPRequestHandler):
    def respond(self, page):
        self.send_response(200)
        self.send_header("Content-Type", "text/html; charset=utf-8")
        self.end_headers()
        self.wfile.write(page.encode())

    def do_GET(self):
        self.respond(FORM)

    def do_POST(self):
        fields = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        Path("/tmp/submitted").write_text(json.dumps(fields))
        self.respond("<title>submitted</title><body bgcolor=#88ee88><h1><plaintext>" + "\n".join(fields.values()))


server = ThreadingHTTPServer(("127.0.0.1", 8000), Handler)
if os.fork() == 0:
    server.serve_forever()
