"""The desktop starter through e2b-desktop."""

import io
import json
import string
import time
import unittest
from functools import partial
from pathlib import Path

from e2b import CommandExitException
from e2b_desktop import Sandbox
from PIL import Image

PATIENT = {"timeout": 3600, "request_timeout": 600}
NAME, CITY, SUBMIT = (200, 450), (600, 450), (1000, 600)
YELLOW, GREEN = (0xFF, 0xCC, 0), (0x88, 0xEE, 0x88)


def patient(desktop):
    """The SDK gives each of its commands a minute, which an overloaded machine can exceed."""
    desktop.commands.run = partial(desktop.commands.run, timeout=600)
    return desktop


def screenshot(desktop, name):
    png = desktop.screenshot()
    Path(f"../../web/.tmp/screenshots/desktop-{name}.png").write_bytes(png)
    return Image.open(io.BytesIO(png)).convert("RGB")


def until(desktop, probe, want):
    deadline = time.monotonic() + 600
    while time.monotonic() < deadline:
        try:
            if (got := probe()) == want:
                return
        except CommandExitException as error:
            got = error
        time.sleep(2)
    screenshot(desktop, "FAILED")
    raise AssertionError(f"got {got!r}, want {want!r}")


def await_title(desktop, title):
    until(desktop, lambda: desktop.get_window_title(desktop.get_current_window_id()), title)


def await_color(desktop, name, color):
    until(desktop, lambda: screenshot(desktop, name).getpixel((1100, 700)), color)


class Desktop(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.desktop = patient(Sandbox.create(resolution=(1200, 800), allow_internet_access=False, **PATIENT))
        cls.addClassCleanup(cls.desktop.kill)

    def test_clones_submit_different_values(self):
        desktop = self.desktop
        desktop.files.write("form.py", Path("form.py").read_text())
        desktop.commands.run("python3 form.py &>/dev/null")
        desktop.launch("google-chrome", "http://127.0.0.1:8000/")
        await_title(desktop, "form - Chromium")
        self.assertIn(desktop.get_current_window_id(), desktop.get_application_windows("google-chrome"))
        await_color(desktop, "form", YELLOW)
        desktop.left_click(*NAME)
        await_title(desktop, "name 0 - Chromium")
        # One call has more different characters than the keyboard has spare keys.
        name = "Zoë ÉÅß €±¦ Ωж 😀 שלום हिंदी\nいろはにほへとちりぬるをわかよたれそつねならむ東京 " + string.punctuation
        desktop.write(name, chunk_size=60)
        await_title(desktop, f"name {len(name)} - Chromium")

        clones = desktop.fork(count=2, **PATIENT)
        for clone in clones:
            self.assertIsInstance(clone, Sandbox)
            self.addCleanup(patient(clone).kill)
        for i, (clone, city) in enumerate(zip(clones, ["Łódź", "서울"], strict=True)):
            clone.left_click(*CITY)
            await_title(clone, "city 0 - Chromium")
            clone.write(city)
            await_color(clone, f"clone-{i}-form", YELLOW)
            clone.left_click(*SUBMIT)
            await_color(clone, f"clone-{i}-submitted", GREEN)
            self.assertEqual(json.loads(clone.files.read("/tmp/submitted")), {"name": name.replace("\n", "\r\n"), "city": city})
        self.assertFalse(desktop.files.exists("/tmp/submitted"))
        await_title(desktop, f"name {len(name)} - Chromium")

        # The browser holds its profile under the parent's host name.
        clones[0].open("http://127.0.0.1:8000/")
        await_title(clones[0], "form - Chromium")

    def test_editor(self):
        desktop = self.desktop
        desktop.files.write("note.txt", "old\n")
        desktop.open("note.txt")
        await_title(desktop, "~/note.txt - Mousepad")
        desktop.press(["ctrl", "a"])
        desktop.write("Ärger\n\t你好", delay_in_ms=0)
        desktop.press(["ctrl", "s"])
        until(desktop, lambda: desktop.files.read("note.txt"), "Ärger\n\t你好")
        screenshot(desktop, "editor")

    def test_missing_display(self):
        for command in ["scrot /tmp/none.png", "xrandr", "xdotool click 1", "xdotool type é"]:
            with self.assertRaisesRegex(CommandExitException, "display_not_found.*start-desktop"):
                self.desktop.commands.run(command, envs={"DISPLAY": ":7"})

    def test_mouse_and_size(self):
        desktop = self.desktop
        self.assertEqual(desktop.get_info().memory_mb, 2048)
        self.assertEqual(desktop.get_screen_size(), (1200, 800))
        for _ in range(2):
            desktop.move_mouse(30, 400)
        desktop.drag((30, 400), (50, 420))
        self.assertEqual(desktop.get_cursor_position(), (50, 420))

    def test_stream_restarts_on_other_ports(self):
        desktop = self.desktop
        for vnc_port in [5900, 5901]:
            desktop.stream.start(vnc_port=vnc_port, port=6081)
            self.assertIn("noVNC", desktop.commands.run("curl -sf 127.0.0.1:6081/vnc.html").stdout)
            desktop.stream.stop()
            until(desktop, lambda: desktop.commands.run("pgrep -l 'x11vnc|websockify' || true").stdout, "")


if __name__ == "__main__":
    unittest.main()
