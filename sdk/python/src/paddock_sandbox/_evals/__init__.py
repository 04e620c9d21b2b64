"""What the backends for Harbor and Inspect share: building environments once, and running them as Docker would."""
