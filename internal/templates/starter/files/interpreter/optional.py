"""R and Java, whose kernels are installed on request: IRkernel and JJava."""

import base64
import json
import re
import textwrap

from events import Event, error_event
from languages import HERE, Language

JAVA_EXCEPTION = re.compile(r"(?:[\w$]+[.$])+(\w+), (.*)", re.DOTALL)


def literals(variables: dict[str, str]) -> str:
    """Returns JSON as arguments in base64, since both languages limit and preprocess their string literals."""
    text = base64.b64encode(json.dumps(variables, ensure_ascii=False).encode()).decode()
    return ",\n".join(f'"{piece}"' for piece in textwrap.wrap(text, 4000))


def java_event(event: Event) -> Event:
    """Reports the code's own exception instead of JJava's wrapper, and gives a compilation error its message."""
    if event["type"] != "error":
        return event
    if event["name"] == "RuntimeException" and (match := JAVA_EXCEPTION.fullmatch(event["value"])):
        return error_event(match[1], match[2], event["traceback"])
    return event | {"value": event["traceback"].strip()} if event["name"] == "CompilationException" else event


R = Language(
    "r",
    ["/usr/bin/Rscript", f"{HERE}/kernel.R"],
    lambda variables: f".paddock$set_variables({literals(variables)})",
    ".paddock$restore_variables()",
    needs="/usr/lib/R/site-library/IRkernel",
)
JAVA = Language(
    "java",
    [
        "/usr/lib/jvm/default-java/bin/java",
        *("--enable-preview", "--enable-native-access=ALL-UNNAMED"),
        *("--add-opens=jdk.jshell/jdk.jshell=ALL-UNNAMED", "--add-opens=java.base/java.util=ALL-UNNAMED"),
        *("-cp", f"{HERE}/jjava/jjava.jar:{HERE}/jjava/classes", "org.dflib.jjava.distro.JJava"),
    ],
    lambda variables: f"paddock.Interpreter.setVariables({literals(variables)});",
    "paddock.Interpreter.restoreVariables();",
    needs=f"{HERE}/jjava",
    transport="tcp",  # its ZeroMQ has no Unix sockets
    interrupt_mode="message",
    after_start="paddock.Interpreter.start();",
    after_interrupt="paddock.Interpreter.awaitInterrupted();",
    adapt=java_event,
)
OPTIONAL = {"r": R, "java": JAVA}
