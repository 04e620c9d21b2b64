# How to treat the media types that openapi-python-client does not know.
content_type_overrides:
  application/x-ndjson: text/plain
  application/x-paddock-forward: application/octet-stream
  application/x-tar: application/octet-stream
  application/yaml: text/plain
literal_enums: true
post_hooks: [] # do not format the generated code
