# Runs inside the runtimes image: packs two stdio servers, and calls them through a node.
set -eux
test -z "$(find /usr -type f -perm /6000)"
ls /usr/share/doc/runtimes/nodejs-*/* /usr/share/doc/runtimes/uv-*/* >/dev/null # licenses
python -c 'import sqlite3, ssl; assert ssl.create_default_context().get_ca_certs()'
test -x "$(git --exec-path)/git-remote-https"
git --version | awk -F "[ .]" '{ exit !($3 > 2 || $4 >= 52) }' # for mcp-server-git

mkdir -p /tmp/packages/package /tmp/packages/whoami-1.dist-info
cd /tmp/packages
cp /srv/whoami.js package/
echo '{"name": "whoami", "version": "1.0.0", "bin": {"whoami-js": "whoami.js"}}' >package/package.json
tar czf whoami.tgz package
printf 'Metadata-Version: 2.1\nName: whoami\nVersion: 1\n' >whoami-1.dist-info/METADATA
printf 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n' >whoami-1.dist-info/WHEEL
printf '[console_scripts]\nwhoami-py = whoami:main\n' >whoami-1.dist-info/entry_points.txt
: >whoami-1.dist-info/RECORD
python -m zipfile -c whoami-1-py3-none-any.whl /srv/whoami.py whoami-1.dist-info

npx='command: npx, args: [--offline, --yes, --package, /tmp/packages/whoami.tgz, whoami-js]'
uvx='command: uvx, args: [--offline, --from, /tmp/packages/whoami-1-py3-none-any.whl, whoami-py]'
strict='sandbox: {level: strict, allow_partial: true, read: [/tmp/packages]}'
cat /etc/mcpraft/mcpraft.yaml - >/var/lib/mcpraft/node.yaml <<END
upstreams:
  commands:
    npxauto: {$npx}
    uvxauto: {$uvx}
    npxstrict: {$npx, $strict}
    uvxstrict: {$uvx, $strict}
END
cd /
mcpraft server --config /var/lib/mcpraft/node.yaml &

retry() {
	for _ in $(seq 60); do
		"$@" && return
		sleep 1
	done
	return 1
}
for level in auto strict; do
	for name in npx$level uvx$level; do
		retry mcpraft upstreams add $name --command $name --wait 0
		result=$(retry mcpraft tools call ${name}__whoami)
		echo "$level: $result"
	done
done
kill $!
wait $!
