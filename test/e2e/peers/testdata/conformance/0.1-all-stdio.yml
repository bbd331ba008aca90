# Nothing is expected to fail.
server: []
