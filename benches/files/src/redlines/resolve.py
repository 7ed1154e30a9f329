"""Saves DOCX files again in one LibreOffice process, with their changes accepted or rejected.

The arguments are a folder, then SIDE:NAME for each file NAME.docx in it. The result is NAME.SIDE.docx.
"""

import importlib
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

# The module comes with LibreOffice and has no types.
uno: Any = importlib.import_module("uno")

COMMANDS = {
    "accepted": ".uno:AcceptAllTrackedChanges",
    "rejected": ".uno:RejectAllTrackedChanges",
}
START_S_MAX = 120


def option(name: str, value: object) -> tuple[object]:
    """A list of one property."""
    return (uno.createUnoStruct("com.sun.star.beans.PropertyValue", name, 0, value, 0),)


def main() -> None:
    """Starts LibreOffice, and ends it when all files are saved."""
    folder = Path(sys.argv[1])
    address = f"pipe,name=redlines{os.getpid()};urp;"
    profile = f"-env:UserInstallation={(folder / 'profile').as_uri()}"
    command = ["soffice", profile, "--headless", "--norestore", f"--accept={address}"]
    office = subprocess.Popen(command, start_new_session=True)
    try:
        save_all(folder, address)
    finally:
        os.killpg(office.pid, signal.SIGKILL)


def save_all(folder: Path, address: str) -> None:
    """A file that does not open has no result."""
    local = uno.getComponentContext()
    resolver = local.ServiceManager.createInstance("com.sun.star.bridge.UnoUrlResolver")
    deadline = time.monotonic() + START_S_MAX
    while True:
        try:
            services = resolver.resolve(f"uno:{address}StarOffice.ServiceManager")
            break
        except uno.getClass("com.sun.star.connection.NoConnectException"):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)
    desktop = services.createInstance("com.sun.star.frame.Desktop")
    dispatcher = services.createInstance("com.sun.star.frame.DispatchHelper")
    for side, name in (task.split(":", 1) for task in sys.argv[2:]):
        result = folder / f"{name}.{side}.docx"
        result.unlink(missing_ok=True)
        source = (folder / f"{name}.docx").as_uri()
        document = desktop.loadComponentFromURL(source, "_blank", 0, option("Hidden", value=True))
        if document is None:
            continue
        if side in COMMANDS:
            frame = document.getCurrentController().getFrame()
            dispatcher.executeDispatch(frame, COMMANDS[side], "", 0, ())
        document.storeToURL(result.as_uri(), option("FilterName", "MS Word 2007 XML"))
        document.dispose()


main()
