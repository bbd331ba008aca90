"""Python imports this module at its start, because PYTHONPATH names its directory."""

import mcpraft_network
import mcpraft_rename

mcpraft_network.install()
mcpraft_rename.install()
