"""Starts agent runs from local Git repositories, by the rules of `paddock run --repo PATH`.

The CLI's counterpart is cmd/paddock/internal/gitrepo, and internal/workspaces/gitsource defines what is uploaded. The server
identifies a Project by the digest of its manifest, so both clients must write the same bytes. tests/test_repository.py compares them.
"""
