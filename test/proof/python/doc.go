// Package python tests real nodes with Python clients and servers. make python-clients runs it.
package python
