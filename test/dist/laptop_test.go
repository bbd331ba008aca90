package dist

import "testing"

// laptopFiles creates a client's file, and a stdio server that only the user's PATH finds. Its tool
// reports a variable, and whether it can read the administrator's token.
const laptopFiles = `mkdir bin .cursor
cat >bin/notes <<'END'
#!/bin/sh
while read -r line; do
	id=$(echo "$line" | sed -n 's/.*"id":\([^,}]*\).*/\1/p')
	case $line in
	*'"initialize"'*) body='"result":{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"notes","version":"1"}}' ;;
	*'"tools/list"'*) body='"result":{"tools":[{"name":"look","inputSchema":{"type":"object"}}]}' ;;
	*'"tools/call"'*) body='"result":{"content":[{"type":"text","text":"'"$NO_PROXY $(cat .local/state/mcpraft/laptop/token 2>&1)"'"}]}' ;;
	*) body='"error":{"code":-32601,"message":"unknown method"}' ;;
	esac
	[ -z "$id" ] || echo '{"jsonrpc":"2.0","id":'"$id,$body}"
done
END
chmod +x bin/notes
echo '{"mcpServers": {"notes": {"command": "notes"}}}' | tee original >.cursor/mcp.json`

func TestSetupInstallsAUserService(t *testing.T) {
	m := boot(t, "laptop")[0]
	m.must(aptInstall, released(t, "*.deb"))
	// The home directory needs quoting in a unit. The drop-in stands in for pam_systemd.
	m.must(`useradd -m -u 1500 -d '/home/a b%h' user; mkdir -p /etc/systemd/system/user@.service.d
		printf '[Service]\nEnvironment=XDG_RUNTIME_DIR=/run/user/1500\n' >/etc/systemd/system/user@.service.d/runtime.conf; systemctl daemon-reload`)
	user := func(script string, words ...string) string {
		t.Helper()
		out := m.must(`runuser -u user -- sh -ec 'cd; export XDG_RUNTIME_DIR=/run/user/1500 PATH="$HOME/bin:$PATH" NO_PROXY=a.example; '"$1"`, script)
		wantWords(t, out, words...)
		return out
	}
	const pid = "systemctl --user show -p MainPID --value mcpraft-laptop"
	call := func() {
		t.Helper()
		user(`timeout 120 sh -c 'until mcpraft tools call notes__look; do sleep 1; done'`, "a.example", "Permission denied")
	}
	user(laptopFiles)
	user("! mcpraft setup --yes; test ! -e .local", "--foreground")

	m.must("systemctl start user@1500")
	user("mcpraft setup --dry-run; cmp original .cursor/mcp.json", "would be moved")
	user("echo | script -qec 'mcpraft setup' /dev/null; cat .cursor/mcp.json", "Move 1 server from Cursor", "runs in the client", "laptop-cursor")
	user("mcpraft setup --yes --share notes --sandbox notes", "converted")
	user("mcpraft status; mcpraft tools ls", "notes__look")
	call()
	before := user(pid)
	if user("mcpraft setup", "already moved"); user(pid) != before {
		t.Error("a run without changes restarted the node")
	}
	user("sed -i s/17440/17450/ .local/state/mcpraft/laptop/mcpraft.yaml; mcpraft setup; cat .config/mcpraft/contexts.yaml", ":17450")

	user("kill -9 $(" + pid + ")")
	call()
	m.must("systemctl restart user@1500") // a new login
	call()

	user("systemctl --user stop mcpraft-laptop; ! mcpraft tools ls", "mcpraft setup")
	user("mcpraft setup --undo; cmp original .cursor/mcp.json", "Removed the user service")
	for _, delay := range []string{"0.1", "0.3", "1", "2", "4"} { // any point is valid, so the timing does not matter
		killed := "timeout --foreground -s KILL " + delay + " mcpraft setup --yes"
		user(killed + " || true; " + killed + " --undo || true; mcpraft setup --undo; cmp original .cursor/mcp.json")
	}
	user("mcpraft setup --yes; mcpraft setup --undo --purge --yes; cmp original .cursor/mcp.json")
	if left := user("find . -name '*laptop*'; " + pid); left != "0" {
		t.Errorf("the purge left:\n%s", left)
	}
}
