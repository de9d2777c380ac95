"""The command `quoratectl`, which runs the same Rust code as the program of that name."""

import signal
import sys

from . import _native


def main() -> int:
    # Python's own handler would run only after the command has ended.
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    # With -P, a directory named `quorate` in the working directory can't hide this package.
    launcher = [sys.executable, "-P", "-m", "quorate._ctl"]
    return _native.quoratectl(launcher, sys.argv[1:])


if __name__ == "__main__":
    sys.exit(main())
