package scripttest

import (
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/access"
)

// parseOnly lists the examples that TestExamples checks against the command tree but does not
// run. All other examples are run. Keep each rule narrow.
var parseOnly = []struct{ match, reason string }{
	{`mcpraft (dev|demo|exec)\b`, "starts a cluster of processes on fixed ports; test/e2e runs these commands"},
	{`mcpraft setup\b`, "installs a service; test/e2e and test/dist run this command"},
	{`mcpraft server\b`, "is the node itself; each sandbox and the guide tests start one"},
	{`mcpraft cluster in-turn .*-- `, "restarts a machine or a service"},
	{`mcpraft resources watch .*--events`, "prints nothing until a file is created"},
	{`while read .*mcpraft (auth sign-out|token rotate)`, "ends the credentials of the sandbox; test/dist runs these commands"},
	{`to undo: printf`, "is part of the output of a restore; test/cluster runs these commands"},
	{`mcpraft cluster remove mcpraft-\d`, "names a Kubernetes pod"},
	{`mcpraft upstreams files .*--unused --to`, "needs a node that has returned with its homes; test/cluster runs this command"},
	{`(^|&& )ssh \S+ sudo mcpraft`, "needs the package and systemd; test/dist runs these commands"},
	{`mcpraft init .*--issuer`, "needs HTTPS URLs, which the sandbox replaces; test/dist runs this command"},
	{`apply -f (github|sales|approvals|ci)\.yaml|ci-agent`, "needs the issuer and the servers of its files; TestCommonSetups runs these commands"},
	{`mcpraft (apply|diff) --resume`, "needs a state directory; test/e2e runs these commands"},
	{`mcpraft upstreams add .*--server-ca`, "needs a TLS server, and the sandbox has none"},
	{`mcpraft upstreams (add|set) .*--login|upstreams login (notion|crm)|login-notion|login --sso`, "needs an OAuth provider and a browser; test/e2e runs these commands"},
	{`group:(pods|actions)#|upstreams add warehouse`, "needs the issuers and the secret of its guide; test/proof/kubernetes runs these commands"},
	{`mcpraft upstreams (add|set) .*sandbox (shield|strict)`, "needs Landlock; test/e2e runs these flags"},
	{`mcpraft upstreams \w+ db (--env DB_URL|--to)`, "needs a runner and a package registry; test/e2e runs these commands"},
}

// runAllSpans is the page on which even the bare name of a command is meant to be run.
const runAllSpans = "docs/reference/controls.md"

// A fixture provides what an example assumes. Before an example runs, each fixture whose regular
// expression matches the line is applied, in order. Earlier examples have used the same node, so a
// script must tolerate their changes; a command that fails in a script does not fail the test.
type fixture struct {
	match   string
	script  string       // gets the submatches as $1, $2, ...; sandbox.standIn has the programs
	replace bool         // the output of script replaces the last submatch, a made-up ID
	flags   []string     // stand for what the reader types at a prompt
	exit    cli.ExitCode // is a result of the command, and not a rejection
	endless bool         // the command is interrupted after its first output
	last    bool         // the next example gets a new node
}

var fixtures = []fixture{
	// A backup exists, and none is in progress.
	{match: `(?:backup|pitr) \w|-backup|keys (?:uses|kit verify)`, script: `retry mcpraft backup run`},

	// No example reaches the public registry: the loop ends only after the redirect, or with the example.
	{match: `mcpraft (?:search|sources)|upstreams (?:outdated|upgrade|add .*--from)`, script: `until mcpraft sources put official --url http://$SAMPLE/official --disabled=false; do :; done; mcpraft sources rm corp`},
	{match: `sources (?:show|rm) (corp)`, script: `mcpraft sources put $1 --url http://$SAMPLE/corp`},
	{match: `upstreams upgrade (\S+)`, script: `mcpraft upstreams rm $1; mcpraft upstreams add $1 --from com.example/tracker@1.4.2 --input region=eu --yes`},

	// Names that examples use.
	{match: `[ /',](demo)(?:\b|__)`, script: `mcpraft upstreams add demo http://$DEMO/mcp --wait 1m`},
	{match: `( add)?[ /',](browser|crm|docs|files|legacy|search|tracker|wiki)(?:[ /',]|__|$)`, script: `[ "$1" ] || upstream $2`},
	{match: `upstreams (?:set github|(?:logs|restart|show) files)`, script: `mcpraft upstreams rm files; mcpraft upstreams add files -- npx; mcpraft upstreams add github --env LOG_LEVEL=info -- npx`},
	{match: `upstreams set notes --downloads`, script: `mcpraft upstreams add notes -- npx`},
	{match: `(?:upstreams log(?:in|out)|connections rm) (notion|desk)`, script: `upstream $1 --personal-key X-Api-Key`},
	{match: `"kind":"upstream","name":"(\w+)".*--patch`, script: `upstream $1`},
	{match: `upstreams set shop --openapi`, script: `mcpraft upstreams add shop http://$SAMPLE/v2 --openapi shop.yaml`},
	{match: `virtual (?:put|show|rm)|[ /]support\b`, script: `upstream crm; upstream tracker; upstream wiki; mcpraft virtual put support --tools 'crm__*'`},
	{match: `(?:credentials (?:show|rm)|--credential) (\w+)`, script: `mcpraft upstreams rm $1; mcpraft credentials add $1 --value-file key.txt`},
	{match: `--private-key-file (\S+)`, script: `client-key > $1`},
	{match: `(?:token/|token (?:revoke|roles|rotate|adopt|show) )(\w[\w-]*)`, script: `mcpraft token create $1 --role viewer`},
	{match: `auth roles (?:show|rm) (crm-user)`, script: `upstream crm; mcpraft auth roles put $1 --on server/crm`},
	{match: `(?:mcpraft#|users show )(dana)\b`, script: `upstream crm; upstream wiki; mcpraft token create $1-phone --for mcpraft#$1 --role viewer`},
	{match: `auth revoke (.*)`, script: `eval "mcpraft auth grant $1"`},
	{match: `users \w+ alice|alice@example\.org`, script: `mcpraft auth whoami --token $(alice-jwt)`},
	{match: `users offboard .*--reason`, flags: []string{"--yes"}},
	{match: `auth unblock (\S+)`, script: `mcpraft auth block $1`},
	{match: `limits (?:show|rm|top) (\w\S*)`, script: `mcpraft limits put $1 --limit 1 --window 1m`},
	{match: `guardrails (?:show|rm) (\S+)`, script: `mcpraft guardrails put $1 --on '*' --detect secrets --action redact`},
	{match: `listings (?:show|rm) (\S+)`, script: `mcpraft listings put $1 --server '*' --description Tools`},
	{match: `tools unhide (.*)`, script: `eval "mcpraft tools hide $1"`},
	{match: `tools (?:approve|reject) (\w+)`, script: `mcpraft upstreams rm $1; mcpraft tools forget $1 --yes; upstream $1 --pin everything`},
	{match: `upstreams cache (.*) --remove`, script: `eval "mcpraft upstreams cache $1 --ttl 1m"`},
	{match: `cache status.*uses`, script: `upstream crm; mcpraft upstreams cache crm --tool search --ttl 1m; mcpraft tools call crm__search`},
	{match: `registry (?:whereis|unregister) (\S+) (\S+)`, script: `mcpraft registry register $1 $2 --location http://$SAMPLE/mcp`},
	{match: `(?:--context|context (?:use|rm|show)) (prod|old)\b`, script: `mcpraft context add $1 --addr $ADMIN --token-file token`},
	{match: `connect (\S+) --undo`, script: `mcpraft connect $1`},
	{match: `--to-label (\S+)|pitr label (\S+) --remove`, script: `mcpraft pitr label $1$2`},

	// Names that examples create.
	{match: `upstreams add (\S+)`, script: `mcpraft upstreams rm $1`},
	{match: `credentials add (\S+)`, script: `mcpraft upstreams rm $1; mcpraft credentials rm $1`},
	{match: `token create (\S+)`, script: `mcpraft token revoke $1`},
	{match: `context add (\S+)`, script: `mcpraft context rm $1`},
	{match: `registry register (\S+) (\S+)`, script: `mcpraft registry unregister $1 $2`},
	{match: `cluster version raise`, script: `mcpraft registry unregister resource mcpraft://version-hold`},
	{match: `pitr label (\S+)(?: *#.*)?$`, script: `mcpraft pitr label $1 --remove`},
	{match: `connect ([a-z-]+)(?: --[^u]|$)`, script: `mcpraft connect $1 --undo`},
	{match: `upstreams import`, script: `mcpraft upstreams rm imported`},

	// Files. An apply gets a new node afterward, because other examples would need --force.
	{match: `mcpraft (?:apply|diff) -f`, last: true, script: `mcpraft export > cluster.yaml; mcpraft apply -f cluster.yaml --owner platform --adopt`},
	{match: `mcpraft init prod`, last: true, script: `mcpraft context rm prod`},
	{match: `mcpraft init prod(?:$| --add| --renew| --command| --packages| --replace)|prod/secrets/keys`, script: `mcpraft init prod --nodes node-1,node-2,node-3 --backup none`},
	{match: `mcpraft init prod --scim`, script: `mcpraft init prod --nodes node-1,node-2,node-3 --backup none; addissuer prod/shared.yaml`},
	{match: `--replace-scim-token`, script: `mcpraft init prod --scim corp`},
	{match: `--replace-ca (?:switch|finish)`, script: `mcpraft init prod --replace-ca start; mcpraft init prod --replace-ca switch`},
	{match: `cert init.*--dir (\S+)`, script: `rm $1`},
	{match: `cert issue (\S+)$`, script: `mcpraft cluster cert init --cluster prod`},
	{match: `cert issue .*--dir (\S+)|--ca-file (pki)/`, script: `mcpraft cluster cert init --cluster prod --dir $1$2; echo $TOKEN > $1$2/token`},
	{match: `cert issue (\S+) --dir (\S+) --replace`, script: `mcpraft cluster cert issue $1 --dir $2`},
	{match: `--ca-file ca.crt`, script: `mcpraft cluster cert init --cluster prod`},
	{match: `cert secret`, script: `rm pki`},
	{match: `keys generate (\S+)`, script: `rm $1`},
	{match: `keys generate (\S+) --add|--key-file (\S+)`, script: `mkdir pki; mcpraft keys generate $1$2`},
	{match: `keys kit create (\S+)`, script: `rm $1; rm $1.pub`},
	{match: `keys kit create \S+$`, flags: []string{"--passphrase-file", "secret.txt"}},
	{match: `(?:kit verify|--kit) (\S+)`, script: `cat /etc/mcpraft/recovery.kit > $1`},
	{match: `(?:config \w+|doctor)\b.* ((?:mcpraft|node-2)\.yaml)`, script: `cat /etc/mcpraft/mcpraft.yaml > $1`},
	{match: `snapshot save (\w\S+)`, script: `rm $1`},
	{match: `snapshot (?:verify|inspect|restore) (\S+\.snapshot)(?:.*( --key-file \S+))?`, script: `rm $1; mcpraft snapshot save $1 $2`},
	{match: `snapshot ls (/\S+)`, script: `mkdir $1; mcpraft snapshot save $1/nightly.snapshot`},
	{match: `snapshot save(?: -|$)`, script: `mcpraft token create a; mcpraft token revoke a`}, // the default name has the index

	// Made-up IDs.
	{match: `approvals \w+ (a-17)`, replace: true, script: `hold > /dev/null; mcpraft approvals ls -o json | jq .items[-1].id`},
	{match: `tasks \w+ (t-[\da-f]{32})`, replace: true, script: `hold > /dev/null; start-task; mcpraft tasks ls -o json | jq .items[-1].id`},
	{match: `audit show (s-17)`, replace: true, script: `upstream crm; mcpraft audit ls --action upstreams.put -o json | jq .items[0].id`},
	{match: `audit revert (s-17)`, replace: true, script: `mcpraft limits put mistake --limit 1000 --window 1s > /dev/null; mcpraft audit ls --changes -o json | jq .items[0].id`},
	{match: `audit show (n1-\d+)`, replace: true, script: `mcpraft token ls > /dev/null; until mcpraft audit ls --action tokens.list -o json | jq .items[0].id; do :; done`},
	{match: `calls show (n2-\d+)`, replace: true, script: `hold > /dev/null; until mcpraft calls ls -o json | jq .items[0].id; do :; done`},
	{match: `sessions \w+ (5f3a90c1)`, replace: true, script: `open-session; mcpraft sessions ls -o json | jq '.items[0].id[:8]'`},
	{match: `backup (\w+) (\d{8}T\S+)`, replace: true, script: `id=$(mcpraft backup run -o json | jq .id); [ $1 = release ] && mcpraft backup hold $id --reason test > /dev/null; echo $id`},
	{match: `--backup (ID)`, replace: true, script: `mcpraft backup run -o json | jq .id`},
	{match: `registry \w+ (\S+) (\S+) .*(--if-revision 42)`, replace: true, script: `mcpraft registry register $1 $2 --location http://$SAMPLE/mcp > /dev/null; echo --if-revision $(mcpraft registry whereis $1 $2 -o json | jq .revision)`},
	{match: `tools approve (\w+) (\w+)@(\w+)`, replace: true, script: `mcpraft tools review $1 -o json | jq "first(.. | objects | select(.name == \"$2\") | .hash)"`},
	{match: `keys uses ([\da-f]{16})`, replace: true, script: `mcpraft keys show -o json | jq .ring_sealed_for[0]`},
	{match: `--(?:to-time|around) (\S+)`, replace: true, script: `mcpraft registry register tool now --location http://$SAMPLE/mcp -o json | jq .time; mcpraft pitr flush > /dev/null`},
	{match: `debug .*(--seconds \d+)`, replace: true, script: `echo --seconds 1`},
	{match: `--to-index (\d+)`, replace: true, script: `mcpraft pitr flush -o json | jq .archived_index`},

	// More nodes.
	{match: `cluster add (\S+) (\S+)`, replace: true, last: true, script: `newnode $1 | jq .peer`},
	{match: `cluster init --addr (\S+)`, replace: true, last: true, script: `newnode node-2 | jq .admin`},
	{match: `(?:logs|cluster (?:promote|remove)) (node-\d)`, last: true, script: `join $1`},
	{match: `--recovery takeover`, last: true, script: `join node-2`},
	{match: `cluster demote (node-\d)|leader transfer`, last: true, script: `join ${1:-node-2}; retry mcpraft cluster promote ${1:-node-2}`},

	// A stopped node.
	{match: `audit verify backup/`, script: `retry mcpraft audit verify /var/lib/mcpraft --anchors /audit.jsonl; stop-node; for n in n1 n2 n3; do cp /var/lib/mcpraft backup/$n; done; cat /audit.jsonl > audit.jsonl`},
	{match: `keys recover|data_keys`, script: `stop-node; echo 'encryption: {mode: encrypt}' >> /etc/mcpraft/mcpraft.yaml; start-node`},
	{match: `(?:snapshot|pitr) restore|mcpraft/previous\.1`, script: `mcpraft pitr flush; stop-node; mcpraft offline move-aside --data-dir /var/lib/mcpraft`},
	{match: `mcpraft (?:offline \w|keys recover)`, script: `stop-node`},

	// Results.
	{match: `tools call demo__add a=500`, exit: 1}, // the quick start's call is held for an approval
	{match: `auth can-i`, exit: access.ExitNo},
	{match: `usage --unused`, exit: cli.ExitDegraded},                                // the history is shorter than the window
	{match: `mcpraft (?:--context \w+ )?doctor|--exit-code`, exit: cli.ExitDegraded}, // the node has no TLS, and the machine can be slow
	{match: `--follow|resources watch|mcpraft top`, endless: true},
}

// fixtureFunctions are available to every script.
const fixtureFunctions = `
upstream() { mcpraft upstreams add "$@" http://$SAMPLE/mcp --wait 1m > /dev/null; }
hold() {
	upstream held; mcpraft guardrails rm held; mcpraft guardrails put held --on server/held --action approve; mcpraft token revoke caller
	MCPRAFT_MCP_ADDR=http://$MCP mcpraft tools call held__refund --token $(mcpraft token create caller --role user -o json | jq .token)
}
addissuer() {
	text=$(cat $1)
	more="public_url: https://$MCP
  issuers: {corp: {issuer: 'https://$SAMPLE', audience: [gateway], jwks_url: 'https://$SAMPLE/keys'}}
  bootstrap_token_file"
	echo "${text/bootstrap_token_file/$more}" > $1
}
newnode() { mcpraft cluster cert issue $1 --dir /etc/mcpraft > /dev/null; start-empty-node $1; }
join() { mcpraft cluster add $1 $(newnode $1 | jq .peer) && retry mcpraft logs $1; }
`

// machineSetup configures and starts the node of a sandbox.
const machineSetup = `
echo $TOKEN > /etc/mcpraft/token
mkdir /backup
mcpraft keys generate /etc/mcpraft/root.keys
mcpraft keys generate /etc/mcpraft/spare.keys
mcpraft keys kit create /etc/mcpraft/recovery.kit --no-passphrase
mcpraft cluster cert init --cluster prod --dir /etc/mcpraft
mcpraft cluster cert issue node-1 --dir /etc/mcpraft
etc=$ROOT/etc/mcpraft
echo "
node: {name: node-1, data_dir: $ROOT/var/lib/mcpraft}
cluster: {name: prod, bootstrap_expect: 1}
listen: {mcp: {addr: '$MCP'}, admin: {addr: '$ADMIN'}, peer: {addr: '$PEER', tls: peer}, tcp: {addr: '$TCP'}}
tls: {profiles: {peer: {cert_file: $etc/node-1.crt, key_file: $etc/node-1.key, ca_file: $etc/ca.crt}}}
keys: {root: {key_file: {file: $etc/root.keys}, spare: {file: $etc/spare.keys}}, recovery_file: $etc/recovery.kit.pub}
audit: {sinks: {siem: {type: file, path: $ROOT/audit.jsonl}}}
auth:
  bootstrap_token_file: $etc/token
  issuers: {corp: {issuer: 'http://$SAMPLE/idp.example', audience: [gateway], secret_file: $etc/token}}
upstreams:
  allow_private: true
  command_file: $etc/commands.yaml
  commands: {files: {command: $PATH/npx}, mcp_files: {command: $PATH/npx}, mcp_notes: {command: $PATH/npx}, notes: {command: $PATH/npx}}
mcp: {approval_hold: 100ms}
backup: {schedule: '@every 24h', verify: {schedule: ''}, destination: {type: local, path: $ROOT/backup}, encryption: {cipher: aes_gcm}}
storage: {cache: 8MiB, memtable: 4MiB, ballast: 0B}
log: {format: text}
" > /etc/mcpraft/mcpraft.yaml
start-node
`

// homeSetup writes the files that a reader has, and the context that mcpraft dev saves.
const homeSetup = `
echo "{current: dev, contexts: {dev: {addresses: ['$ADMIN'], mcp: ['http://$MCP'], token: '$TOKEN', command_file: $ROOT/etc/mcpraft/commands.yaml}}}" > .config/mcpraft/contexts.yaml
for f in token alice.token key.txt secret.txt main.go notes.md; do echo $TOKEN > $f; done
echo '{"content": []}' > sample.json
echo '{openapi: 3.1.0, paths: {/orders: {get: {tags: [orders], parameters: [{name: tenant, in: query}]}}}}' > shop.yaml
echo http://$SAMPLE/slack > slack-url.txt
printf 'one\ntwo\n' > two-lines.txt
for f in .mcp.json .claude.json claude_desktop_config.json; do
	echo '{"mcpServers": {"imported": {"type": "http", "url": "http://'$SAMPLE'/mcp"}}}' > $f
done
`

var (
	// readerEnvironment names a context, so that no command falls back to the default address.
	readerEnvironment = []string{"MCPRAFT_CONTEXT=dev", "MCPRAFT_TOKEN=" + clitest.Token, "API_KEY=sample", "GITHUB_TOKEN=sample", "GITHUB_PERSONAL_ACCESS_TOKEN=sample"}

	// stdioPrograms run the sample server when a node starts them.
	stdioPrograms = []string{"npx", "uvx", "docker"}

	sampleTools = []string{
		"search", "search_accounts", "delete_account", "delete_draft", "refund", "export", "create_issue",
		"admin_reset", "query", "write_file", "list_allowed_directories", "screenshot", "get-sum",
	}

	// sampleAddresses puts the reader's machine into the networks of the sample firewall.
	sampleAddresses = strings.NewReplacer("10.1.2.3", "127.0.0.1", "10.1.0.0/16", "127.0.0.0/8")
)
