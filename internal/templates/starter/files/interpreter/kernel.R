# Runs IRkernel with results like Python's: the last value is the main result, a list has `json` and a data frame `data`.
local({
  # Without this directory, install.packages has nowhere to write.
  own_library <- strsplit(Sys.getenv("R_LIBS_USER"), ":")[[1]][1]
  if (!is.na(own_library) && own_library != "NULL" && dir.create(own_library, showWarnings = FALSE, recursive = TRUE)) {
    .libPaths(c(own_library, .libPaths()))
  }

  saved <- character()
  set <- function(values) if (length(values)) do.call(Sys.setenv, as.list(values))
  attach(name = "paddock", list(.paddock = list(
    set_variables = function(...) {
      values <- jsonlite::parse_json(rawToChar(jsonlite::base64_dec(paste0(...))))
      saved <<- Sys.getenv(names(values), unset = NA, names = TRUE)
      set(values)
    },
    restore_variables = function() {
      Sys.unsetenv(names(saved))
      set(saved[!is.na(saved)])
    }
  )))

  formats <- function(value) {
    encode <- function(x, ...) as.character(jsonlite::toJSON(x, digits = NA, na = "null", null = "null", POSIXt = "ISO8601", ...))
    if (is.data.frame(value)) {
      list("application/vnd.paddock.table-text" = encode(as.list(value)))
    } else if (is.list(value) && !is.object(value)) {
      list("application/vnd.paddock.json-text" = encode(value, auto_unbox = TRUE))
    }
  }

  kernel <- IRkernel:::Kernel$new(connection_file = commandArgs(TRUE)[[1]])
  # ZMQ_XPUB_NODROP: wait for the server, instead of dropping the messages that it reads too slowly.
  pbdZMQ::zmq.setsockopt(kernel$sockets$iopub, 69L, 1L)
  options(crayon.enabled = FALSE)
  executor <- kernel$executor
  send <- executor$send_response
  handle_value <- executor$handle_value
  showing <- FALSE
  held <- NULL # the display of a value, until it is known whether that is the last
  release <- function(kind) {
    content <- held
    held <<- NULL
    if (!is.null(content)) send(kind, executor$current_request, "iopub", content)
  }
  assign("handle_value", envir = as.environment(executor), function(value, visible) {
    release("display_data")
    showing <<- TRUE
    on.exit(showing <<- FALSE)
    handle_value(value, visible)
    if (!is.null(held)) held$data <<- c(held$data, tryCatch(formats(value), error = function(not_json) NULL))
    invisible()
  })
  executor$send_response <- function(kind, request, socket, content) {
    if (kind == "input_request") stop("code cannot read input", call. = FALSE)
    if (kind == "display_data" && showing) {
      release(kind)
      held <<- content
      return(invisible())
    }
    # A plot arrives after the last value, even if it was drawn before.
    if (kind == "error" || kind == "display_data" && is.null(content$data[["image/png"]])) release("display_data")
    if (kind == "execute_reply") release("execute_result")
    send(kind, request, socket, content)
  }
  kernel$run()
}, new.env(parent = baseenv())) # a cell's own functions must not replace those used here
