"""A proxy on loopback that gives an S3 server the faults of real services.

Usage: s3_proxy.py DIRECTORY PORT PORT_OF_THE_SERVER [--tls]

It prints the method, status and target of each request, and adds keys of other programs
to each list. With --tls it uses cert.pem and key.pem in the directory. The file `faults`
in that directory may have these words:

  locked        a put needs a checksum, as with Object Lock
  no-checksums  a put must not have one
  throttled     every tenth request is refused
  outage        the first read of a base starts four seconds in which all are refused
"""

import itertools
import os
import ssl
import sys
import time
from contextlib import closing, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import unquote

DIRECTORY = Path(sys.argv[1])
NUMBERS = itertools.count(1)
END_OF_LIST = b"</ListBucketResult>"
FOREIGN_KEYS = (
    b"<Contents><Key>some/prefix/Icon&#13;</Key><Size>0</Size>"
    b"<LastModified>2020-01-01T00:00:00Z</LastModified></Contents>"
    b"<CommonPrefixes><Prefix>some/prefix//</Prefix></CommonPrefixes>"
    b"<CommonPrefixes><Prefix>some/prefix/../</Prefix></CommonPrefixes>"
)

Answer = tuple[int, dict[str, str], bytes]


def error(status: int, code: str) -> Answer:
    return status, {}, f"<Error><Code>{code}</Code></Error>".encode()


class Proxy(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    outage_ends = 0.0

    def refusal(self) -> Answer | None:
        faults = (DIRECTORY / "faults").read_text().split()
        if "outage" in faults and self.command == "GET" and "/bases/" in self.path:
            Proxy.outage_ends = Proxy.outage_ends or time.monotonic() + 4
        is_throttled = "throttled" in faults and next(NUMBERS) % 10 == 0
        if is_throttled or time.monotonic() < Proxy.outage_ends:
            return error(503, "SlowDown")
        refusing = "no-checksums" if "x-amz-checksum-sha256" in self.headers else "locked"
        if self.command == "PUT" and refusing in faults:
            return error(400, "InvalidRequest")
        return None

    def forward(self, body: bytes) -> Answer:
        with closing(HTTPConnection("127.0.0.1", int(sys.argv[3]))) as server:
            server.request(self.command, self.path, body, dict(self.headers))
            response = server.getresponse()
            content = response.read()
        if "list-type=" in self.path:
            content = content.replace(END_OF_LIST, FOREIGN_KEYS + END_OF_LIST)
        return response.status, dict(response.getheaders()), content

    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, headers, content = self.refusal() or self.forward(body)
        # One write, so that the lines of threads do not mix.
        os.write(1, f"{self.command} {status} {unquote(self.path)}\n".encode())
        is_head = self.command == "HEAD"
        headers.pop("Transfer-Encoding", None)
        if not is_head:
            headers["Content-Length"] = str(len(content))
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        if not is_head:
            self.wfile.write(content)

    def handle(self) -> None:
        # Nodes are killed, and the server starts later than the proxy.
        with suppress(ConnectionError):
            super().handle()

    do_DELETE = do_GET = do_HEAD = do_POST = do_PUT = serve


class Server(ThreadingHTTPServer):
    request_queue_size = 1024


def main() -> None:
    server = Server(("127.0.0.1", int(sys.argv[2])), Proxy)
    if "--tls" in sys.argv:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(DIRECTORY / "cert.pem", DIRECTORY / "key.pem")
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
