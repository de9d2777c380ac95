"""The exceptions. The native module refers to them by name."""


class Error(Exception):
    """The base class of quorate's exceptions."""


class Failed(Error):
    """The call had no effect, so it is safe to repeat."""


class Contended(Failed):
    """Other writers kept changing a key of the update or transaction until the timeout."""


class Unknown(Error):
    """The call may have taken effect, or may still do so. Read before you repeat it."""


class LockHeld(Error):
    """Somebody else held the lock until the timeout."""


class Deadlock(LockHeld):
    """The `owner` would have waited for itself through others, so the call did not wait."""


class LockLost(Error):
    """The lock is no longer held, and somebody else may have it."""


class ConfigError(Error):
    """The settings are invalid. The message names the fix."""


class Forked(Error):
    """The object belongs to the parent of this process."""


class Interrupted(BaseException):
    """Unwinds the function of a transaction, which `transact` then repeats or gives up."""


for _class in (Error, *Error.__subclasses__(), Contended, Deadlock):
    _class.__module__ = "quorate"
