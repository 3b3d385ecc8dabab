"""Stands in for `curl URL` on a machine without curl, so that the main guides run everywhere."""

import sys
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlsplit

if __name__ == "__main__":
    url = urlsplit(sys.argv[-1])
    # curl resolves these names itself, which not every system's resolver does.
    host = "127.0.0.1" if url.hostname.endswith(".localhost") else url.hostname
    with closing(HTTPConnection(host, url.port)) as connection:
        connection.request("GET", url.path or "/", headers={"Host": url.netloc})
        sys.stdout.buffer.write(connection.getresponse().read())
