#!/usr/bin/python3 -I
"""Does `xdotool type` for text that is not printable ASCII.

xdotool binds a missing character to a spare key only while it presses that key, so a busy application reads
another character or none. This program keeps the keys bound until the application has caught up.
"""

import fcntl
import getopt
import os
import select
import subprocess
import sys
import time
from collections.abc import Iterator

from Xlib import X, display, error
from Xlib.protocol import event

XDOTOOL = ["/usr/bin/xdotool", "type"]
PING_TIMEOUT = 30  # seconds


def pieces(text: str, keys: int) -> Iterator[tuple[str, set[str]]]:
    """Splits text into parts that need at most so many keys, and yields each with those characters."""
    start, missing = 0, set[str]()
    for i, character in enumerate(text):
        if not character.isascii() and character not in missing:
            if len(missing) == keys:
                yield text[start:i], missing
                start, missing = i, set()
            missing.add(character)
    yield text[start:], missing


def keysym(character: str) -> int:
    return ord(character) if ord(character) < 0x100 else 0x1000000 + ord(character)


def is_spare(symbols: list[int]) -> bool:
    """Reports whether a key is unbound, or was left bound by a call that was killed."""
    return not any(symbols) or symbols[0] == symbols[1] and (0x80 <= symbols[0] < 0x100 or symbols[0] >> 24 == 1)


def bind(server: display.Display, keys: dict[int, int]) -> None:
    for key, symbol in keys.items():
        server.change_keyboard_mapping(key, [(symbol, symbol)])  # X would lowercase a single symbol
    server.sync()


def await_application(server: display.Display) -> None:
    """Returns when the active window has handled all earlier events."""
    root, ping = server.screen().root, server.get_atom("_NET_WM_PING")
    active = root.get_full_property(server.get_atom("_NET_ACTIVE_WINDOW"), X.AnyPropertyType)
    window = server.create_resource_object("window", active.value[0] if active else X.NONE)
    deadline, token = time.monotonic() + PING_TIMEOUT, time.monotonic_ns() % 2**31
    try:
        if ping not in window.get_wm_protocols():
            time.sleep(0.2)
            return
        root.change_attributes(event_mask=X.SubstructureNotifyMask)  # the reply goes there
        window.send_event(event.ClientMessage(window=window, client_type=server.get_atom("WM_PROTOCOLS"), data=(32, [ping, token, window.id, 0, 0])))
        while time.monotonic() < deadline:
            window.get_attributes()  # fails if the text has closed the window
            while server.pending_events():
                reply = server.next_event()
                if reply.type == X.ClientMessage and list(reply.data[1][:2]) == [ping, token]:
                    return
            select.select([server], [], [], 0.1)
    except error.BadWindow:
        pass


def main(args: list[str]) -> int:
    try:
        options, words = getopt.getopt(args, "", ["clearmodifiers", "delay=", "window="])
        server = display.Display()
    except (getopt.GetoptError, error.DisplayError):
        return subprocess.call(XDOTOOL + args)
    fcntl.flock(os.open(__file__, os.O_RDONLY), fcntl.LOCK_EX)  # one owner of the spare keys
    spare = [key for key, symbols in enumerate(server.get_keyboard_mapping(9, 247), 9) if is_spare(symbols)]
    if not spare:
        return subprocess.call(XDOTOOL + args)
    command = [*XDOTOOL, *(word for option in options for word in option if word), "--"]
    # xdotool types a newline as the key Linefeed, which most applications ignore.
    text = "".join(words).replace("\r\n", "\n").replace("\n", "\r")
    for piece, missing in pieces(text, len(spare)):
        keys = dict(zip(spare, map(keysym, missing), strict=False))
        try:
            bind(server, keys)
            await_application(server)
            if status := subprocess.call([*command, piece], env=os.environ | {"LC_ALL": "C.UTF-8"}):
                return status
            await_application(server)
        finally:
            bind(server, dict.fromkeys(keys, X.NoSymbol))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
