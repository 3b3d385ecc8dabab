"""A package index on this machine, which can ask for a password."""

import base64
import contextlib
import hashlib
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

from tests.podling.deploy.dependencies.made_packages import wheel

PASSWORD = "open-sesame"


class _Handler(SimpleHTTPRequestHandler):
    def send_head(self):
        expected = "Basic " + base64.b64encode(f"me:{PASSWORD}".encode()).decode()
        if self.path.startswith("/private") and self.headers["Authorization"] != expected:
            return self.send_error(401)
        return super().send_head()

    def log_message(self, *_):
        pass


class Index:
    """Serves an index for each folder. The one named `private` needs the password."""

    def __init__(self, root, port):
        self._root, self._port = root, port

    def url(self, folder, password=""):
        return f"http://{password and f'me:{password}@'}127.0.0.1:{self._port}/{folder}"

    def add(self, folder, name, version="1.0", tag="py3-none-any"):
        """Add a wheel whose program prints the folder's name."""
        place = self._root / folder / name
        file = wheel(place, name, tag, {f"{name}.py": f"def main(): print('{folder}')"}, version)
        digest = hashlib.sha256((place / file).read_bytes()).hexdigest()
        with (place / "index.html").open("a") as page:
            page.write(f'<a href="{file}#sha256={digest}">{file}</a>\n')
        return file


@contextlib.contextmanager
def serving(root):
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_Handler, directory=root)) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield Index(root, server.server_port)
        finally:
            server.shutdown()
            thread.join()


def installed(staged):
    return sorted(each.stem for each in staged.files(".venv/lib/*/site-packages/*.dist-info"))


def origin(staged, name):
    """Return the folder of the index from which a package has come."""
    return staged.files(f".venv/lib/*/site-packages/{name}.py")[0].read_text().split("'")[1]
