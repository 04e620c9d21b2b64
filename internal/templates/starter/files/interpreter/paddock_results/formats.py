"""Adds `json` for dicts and lists, `data` for DataFrames, `chart` for figures, and a result for shown and saved images."""

import datetime
import json
import sys
import warnings
from typing import Any

from IPython.core.formatters import BaseFormatter
from IPython.core.getipython import get_ipython

from . import charts, elements, images
from .imports import after_import


def plain(value: Any) -> object:
    if isinstance(value, datetime.date | datetime.time):
        return value.isoformat()
    if type(value).__module__ == "numpy" and hasattr(value, "tolist"):
        return (value.astype(str) if value.dtype.kind == "M" else value).tolist()
    raise TypeError


def as_json(value: object) -> object:
    try:
        return json.loads(json.dumps(value, allow_nan=False, default=plain))
    except (TypeError, ValueError, RecursionError):
        return None


def as_columns(frame: Any) -> dict[str, object] | None:
    options = {"orient": "values", "date_format": "iso", "double_precision": 15, "default_handler": str}
    try:
        return {str(name): json.loads(column.to_json(**options)) for name, column in frame.items()}
    except (TypeError, ValueError, OverflowError):  # such as binary data
        return None


class TableFormatter(BaseFormatter):
    format_type: Any = "application/vnd.paddock.table+json"
    print_method: Any = "_repr_table_"
    _return_type = dict


class ChartFormatter(BaseFormatter):
    """Tests the type itself, because IPython drops all registrations for Figure when it selects a backend."""

    format_type: Any = "application/vnd.paddock.chart+json"

    def __call__(self, obj: object) -> object:
        if not isinstance(obj, getattr(sys.modules.get("matplotlib.figure"), "Figure", ())):
            return None
        try:
            with warnings.catch_warnings(action="ignore"):
                return as_json(charts.of_figure(obj))
        except Exception:  # an error here would lose the image too
            return charts.chart("unknown", "", [])


def install() -> None:
    shell = get_ipython()
    display = shell.display_formatter
    for formatter in (TableFormatter, ChartFormatter):
        display.formatters[formatter.format_type] = formatter(parent=display)
    for module in ("pandas", "pandas.core.frame"):  # by name, so that pandas is not imported
        display.formatters[TableFormatter.format_type].for_type_by_name(module, "DataFrame", as_columns)
    for kind in (dict, list):
        display.formatters["application/json"].for_type(kind, as_json)
    after_import("matplotlib.axes", elements.record_boxes)
    after_import("PIL.Image", lambda module: images.display_saved(shell, module))
    after_import("PIL.ImageShow", images.display_shown)
