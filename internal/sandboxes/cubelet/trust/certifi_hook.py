"""Makes certifi return roots that include the CA of Paddock's egress proxy.

Every start of any Python 3 imports this, so it does little until a program imports certifi.
"""

import os
import sys

_ANCHORS = ["/run/paddock-ca/paddock.crt", "/usr/local/share/ca-certificates/paddock.crt"]


def _read(path):
    with open(path, encoding="utf-8", errors="ignore") as file:
        return file.read()


def _store(roots):
    """Returns a file with roots, which the processes of one user share."""
    import hashlib
    import tempfile

    folder = os.path.join(tempfile.gettempdir(), "paddock-certifi-" + str(os.geteuid()))
    os.makedirs(folder, 0o755, exist_ok=True)
    info = os.lstat(folder)
    if info.st_uid != os.geteuid() or info.st_mode & 0o022:
        raise PermissionError(folder)
    path = os.path.join(folder, hashlib.sha256(roots).hexdigest() + ".pem")
    if not os.path.exists(path):
        handle, new = tempfile.mkstemp(dir=folder)
        with open(handle, "wb") as file:
            file.write(roots)
        os.chmod(new, 0o644)  # the process may change its user
        os.replace(new, path)
    return path


def _redirect(certifi):
    try:
        bundle, roots = os.environ["REQUESTS_CA_BUNDLE"], _read(certifi.where())
        ca = _read(next(filter(os.path.exists, _ANCHORS), ""))
        if ca in roots or ca not in _read(bundle):
            return
    except (AttributeError, KeyError, OSError):
        return
    from contextlib import suppress

    with suppress(OSError):  # without a temporary directory, the system's roots must do
        bundle = _store((roots + "\n" + ca).encode())
    for module in certifi, getattr(certifi, "core", certifi):
        module.where = lambda: bundle
        module.contents = lambda: _read(bundle).encode("ascii", "ignore").decode()


class _Finder:
    def find_spec(self, name, path=None, target=None):
        if name != "certifi":
            return None
        from importlib.machinery import PathFinder, SourceFileLoader

        class Loader(SourceFileLoader):
            def exec_module(self, module):
                super().exec_module(module)
                _redirect(module)

        spec = PathFinder.find_spec(name, path)
        if spec is None or type(spec.loader) is not SourceFileLoader:
            return None
        spec.loader = Loader(name, spec.origin)
        return spec


def import_hidden_sitecustomize():
    from importlib.machinery import PathFinder

    here = os.path.dirname(__file__)
    spec = here in sys.path and PathFinder.find_spec("sitecustomize", sys.path[sys.path.index(here) + 1 :])
    if spec and spec.loader:
        from importlib.util import module_from_spec

        sys.modules[spec.name] = module_from_spec(spec)
        spec.loader.exec_module(sys.modules[spec.name])


if "REQUESTS_CA_BUNDLE" in os.environ:
    sys.meta_path.insert(0, _Finder())
