"""A process that forks the children of a worker, reports their ends, and kills them when the parent is gone.

It is forked once, when the worker starts. So every child begins with the state that the program had then, including
its closures, and never inherits a lock that one of the worker's threads holds.

Each child has a `channel` to the parent. The parent also has a `watch` socket to the server for each child: it shuts
that down to have the child killed, and reads the exit code from it.

The server and each child have a session of their own. So Ctrl-C reaches only the parent, and killing a child also
kills the programs that its handler started.
"""

import ctypes
import os
import selectors
import signal
import socket
import sys
import threading
import warnings
from collections.abc import Callable
from contextlib import suppress
from multiprocessing.connection import Connection

from ._executor import exit_forked_child, flush_output
from ._signals import STOP_SIGNALS, Override, remove_loop_handlers

Main = Callable[[Connection], None]

PARENT_CHECK = 0.2  # other children of the parent may keep its sockets open after its death
PR_SET_PDEATHSIG = 1


def _socket_pair() -> tuple[socket.socket, socket.socket]:
    near, far = socket.socketpair()
    for end in near, far:
        end.setblocking(True)  # whatever the program's default timeout is
    return near, far


def _fork(main: Callable[[], None]) -> int:
    # Python warns about the client's own thread, which a child does not need. As an error, that would lose the child.
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        pid = os.fork()
    if pid:
        return pid
    try:
        os.setsid()
        main()
    except BaseException as error:
        exit_forked_child(error)
    exit_forked_child(None)


def _kill(pid: int) -> None:
    for kill in os.kill, os.killpg:  # it may not have its own group yet
        with suppress(OSError):
            kill(pid, signal.SIGKILL)


def kill_own_group() -> None:
    os.killpg(0, signal.SIGKILL)


class Child:
    """The parent's handle. `watch` becomes readable when the child has ended."""

    def __init__(self, channel: socket.socket, watch: socket.socket) -> None:
        self.channel, self.watch = Connection(channel.detach()), watch
        self._closing = threading.Lock()

    def kill(self) -> None:
        """Does not block. Safe in any thread."""
        with self._closing, suppress(OSError):
            self.watch.shutdown(socket.SHUT_WR)

    def close(self) -> int | None:
        """Kill it and wait. Returns the exit code, or the negative signal; None if the server has died."""
        self.kill()
        code = b""
        with suppress(OSError):
            code = self.watch.recv(16)
        with self._closing:
            self.watch.close()
        self.channel.close()
        return int(code) if code else None


class ForkServer:
    """The parent's handle. Each child calls `main` with its channel."""

    def __init__(self, main: Main) -> None:
        self._main, self._lock = main, threading.Lock()
        self._start()

    def _start(self) -> None:
        self._control, far = _socket_pair()
        parent = os.getpid()

        def serve() -> None:
            self._control.close()
            Server(far, parent, self._main).run()

        flush_output()
        # They stay blocked in the server, because a supervisor may send them to every process of the service.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
        try:
            self._pid = _fork(serve)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            far.close()

    def fork(self) -> Child:
        (channel, far_channel), (watch, far_watch) = _socket_pair(), _socket_pair()
        with self._lock, far_channel, far_watch:
            descriptors = [far_channel.fileno(), far_watch.fileno()]
            try:
                socket.send_fds(self._control, [b"f"], descriptors)
            except ConnectionError:  # the server was killed
                self.close()
                self._start()
                socket.send_fds(self._control, [b"f"], descriptors)
        return Child(channel, watch)

    def close(self) -> None:
        """Kill the children that are left, and wait for the server."""
        with self._control, suppress(OSError):
            self._control.shutdown(socket.SHUT_WR)
        with suppress(ChildProcessError):  # the program may reap its children itself
            os.waitpid(self._pid, 0)


class Server:
    def __init__(self, control: socket.socket, parent: int, main: Main) -> None:
        self._control, self._parent, self._main, self._pid = control, parent, main, os.getpid()
        self._watches: dict[int, socket.socket] = {}  # by pid
        self._selector = selectors.PollSelector()
        self._wakeups, self._waker = _socket_pair()
        self._waker.setblocking(False)
        remove_loop_handlers()
        signal.set_wakeup_fd(self._waker.fileno(), warn_on_full_buffer=False)
        self._sigchld = Override(signal.SIGCHLD, lambda: None)
        self._selector.register(control, selectors.EVENT_READ)
        self._selector.register(self._wakeups, selectors.EVENT_READ)

    def run(self) -> None:
        try:
            while os.getppid() == self._parent:
                for key, _ in self._selector.select(PARENT_CHECK):
                    if key.fileobj is self._wakeups:
                        self._wakeups.recv(4096)
                    elif key.fileobj is not self._control:
                        self._selector.unregister(key.fileobj)
                        _kill(key.data)
                    elif not self._accept():
                        return
                self._reap(os.WNOHANG)
        finally:
            for pid in self._watches:
                _kill(pid)
            self._reap(0)
            self._close()

    def _close(self) -> None:
        signal.set_wakeup_fd(-1)
        for own in self._control, self._wakeups, self._waker, *self._watches.values():
            own.close()

    def _accept(self) -> bool:
        """Fork a child. False if the parent has closed the server."""
        order, descriptors, _, _ = socket.recv_fds(self._control, 1, 2)
        if not order:
            return False
        for descriptor in descriptors:
            os.set_inheritable(descriptor, False)
        channel, watch = Connection(descriptors[0]), socket.socket(fileno=descriptors[1])
        with channel:
            try:
                pid = _fork(lambda: self._become_child(channel, watch))
            except OSError as error:
                print(f"holdfast: cannot start a process for a handler: {error}", file=sys.stderr, flush=True)
                watch.close()
                return True
        self._watches[pid] = watch
        self._selector.register(watch, selectors.EVENT_READ, pid)
        return True

    def _reap(self, flags: int) -> None:
        for pid in list(self._watches):
            ended, status = os.waitpid(pid, flags)
            if ended:
                with suppress(OSError):
                    os.killpg(pid, signal.SIGKILL)
                with self._watches.pop(pid) as watch, suppress(OSError):
                    with suppress(KeyError):
                        self._selector.unregister(watch)
                    watch.send(b"%d" % os.waitstatus_to_exitcode(status))

    def _become_child(self, channel: Connection, watch: socket.socket) -> None:
        if sys.platform == "linux":
            ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
        if os.getppid() != self._pid:
            return
        self._close()
        self._sigchld.remove()
        watch.close()
        for number in STOP_SIGNALS:
            Override(number, lambda: None)  # the parent decides when a handler stops
        signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)
        self._main(channel)
