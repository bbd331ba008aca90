package condition

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestDotDotCannotEscapeACondition(t *testing.T) {
	const fails, inSales = `has a ".." segment`, "args.path.startsWith('/srv/sales/')"
	for _, c := range []struct{ when, args, want string }{
		{inSales, `{"path":"/srv/sales/q1..q2/..a/..."}`, "true"},
		{inSales, `{"path":"/srv/sales/../eng"}`, "args.path " + fails},
		{inSales, `{"path":"/srv/sales/.. "}`, fails},
		{inSales, `{"path":"/srv/sales/a b/../../eng"}`, fails},
		{inSales, `{"path":"/srv/sales/..\\eng"}`, fails},
		{inSales, `{"path":"/srv/sales/%2e%252E%2feng"}`, fails},
		{inSales, `{"path":"/srv/eng/../sales/a"}`, fails},
		{`args.p.startsWith('C:\\sales\\')`, `{"p":"C:\\sales\\a b\\..\\..\\eng"}`, fails},
		{`args.p.matches(r'^C:\\sales')`, `{"p":"C:\\sales\\a b\\..\\..\\eng"}`, fails},
		{"args.p.startsWith('/home/' + caller.user + '/')", `{"p":"/home/alice/../bob"}`, fails},
		{"args.p.startsWith('../shared/')", `{"p":"../shared/a"}`, "true"},
		{"args.p.startsWith('../shared/')", `{"p":"../shared/../a"}`, fails},
		{"args.p.startsWith('sales')", `{"p":"sales/../eng"}`, fails},
		{"args.files[0].startsWith('sales')", `{"files":["sales/a b/../../eng"]}`, fails},
		{"string(args.p).startsWith('/a/')", `{"p":"/a/../b"}`, fails},
		{"(args.dir + '/' + args.name).startsWith('/a/')", `{"dir":"/a","name":".."}`, fails},
		{"args.l.all(p, p.startsWith('/a/'))", `{"l":["/a/b","/a/../b"]}`, "args.l[1] " + fails},
		{"args.o.all(p, p.startsWith('/a/'))", `{"o":{"/a/../b":1}}`, fails},
		{"args.p.matches('^/a/.*')", `{"p":"/a/../b"}`, fails},
		{"args.p.contains('/a/')", `{"p":"/a/../b"}`, fails},
		{"args.p.contains('/a/b/')", `{"p":"/a/x/../%62/c"}`, fails},
		{"args.p.endsWith('.env')", `{"p":"/a/.env/x/.."}`, fails},
		{"args.p == '/etc/passwd'", `{"p":"/tmp/../etc/passwd"}`, fails},
		{"'/etc/passwd' != args.p", `{"p":"/tmp/../etc/passwd"}`, fails},
		{"args.p in ['/a', '/b']", `{"p":"/x/../b"}`, fails},
		{"args.p >= '/a/' && args.p < '/a0'", `{"p":"/a/../b"}`, fails},
		{"tool.name.startsWith('file:///a/')", `{}`, fails},

		{"args.p == '../a'", `{"p":"../a"}`, "true"},
		{"args.p != '' && args.p != 'main'", `{"p":"../a"}`, "true"},
		{"args.sql.startsWith('SELECT')", `{"sql":"SELECT 'a/../b'"}`, "true"},
		{"args.text.matches('(?i)urgent')", `{"text":"Urgent: see a/../b"}`, "true"},
		{"args.text.contains('</script>')", `{"text":"import x from '../../x'"}`, "false"},
		{"args.text.startsWith('/say')", `{"text":"/say well .. maybe..."}`, "true"},
		{inSales, `{"path":"/srv/sales/a","text":"../../b"}`, "true"},
	} {
		got := outcome(c.when, Request{On: record.Pattern{What: record.PatternResource, Name: "file:///a/../b"}, Args: []byte(c.args)})
		if !strings.Contains(got, c.want) {
			t.Errorf("%s with %s: got %s, want %s", c.when, c.args, got, c.want)
		}
	}
}
