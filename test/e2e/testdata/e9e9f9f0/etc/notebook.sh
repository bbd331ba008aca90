#!/bin/sh
# A stdio MCP server whose tool returns notes.txt in its home.
while IFS= read -r line; do
  id=$(printf %s "$line" | sed -nE 's/.*"id": *("[^"]*"|[0-9]+).*/\1/p')
  [ -n "$id" ] || continue
  notes=empty
  if [ -e "$HOME/notes.txt" ]; then
    notes=$(cat "$HOME/notes.txt")
  fi
  case $line in
    *'"initialize"'*) r='"result":{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"notebook","version":"1"}}' ;;
    *'"tools/list"'*) r='"result":{"tools":[{"name":"notes","inputSchema":{"type":"object"}}]}' ;;
    *'"tools/call"'*) r='"result":{"content":[{"type":"text","text":"'"$notes"'"}]}' ;;
    *'"ping"'*) r='"result":{}' ;;
    *) r='"error":{"code":-32601,"message":"Method not found"}' ;;
  esac
  printf '{"jsonrpc":"2.0","id":%s,%s}\n' "$id" "$r"
done
