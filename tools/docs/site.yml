# Zensical's settings. stage.py adds the navigation from the three index pages.
site_name: Paddock
docs_dir: source
site_dir: site
use_directory_urls: false
extra_javascript: [mermaid.js]
validation:
  invalid_links: true
  invalid_link_anchors: true
theme:
  font: false
  features: [content.code.copy, navigation.footer, navigation.tabs, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
# Only the syntax that Git forges render too, with GitHub's anchors.
markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - {name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format ""}
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
