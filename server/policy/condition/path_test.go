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
		{inSales, `{"path":"/srv/sales/..%00/x"}`, fails},
		{inSales, `{"path":"/srv/sales/..\u0000"}`, fails},
		{inSales, `{"path":"/srv/sales/.. /eng"}`, fails},
		{inSales, `{"path":"/srv/sales/..%20/eng"}`, fails},
		{"args.p.startsWith('Sales')", `{"p":"Sales x\n/../Eng/Q1 plan.txt"}`, fails},
		{"(args.text + '').startsWith('Sales')", `{"text":"Sales/../Eng/Q1 plan.txt"}`, fails},
		{"args.o.all(k, args.o[k].startsWith('Sales'))", `{"o":{"text":"Sales/../Eng"}}`, fails},
		{"args.p.matches('^(sales|hr)')", `{"p":"sales x/../eng"}`, fails},
		{`args.p.matches(r'(?i)(^sales|\Ahr)')`, `{"p":"sales x/../eng"}`, fails},
		{"args.p != 'Eng'", `{"p":"a b/../Eng"}`, fails},
		{"args.cmd.startsWith('cat /srv/')", `{"cmd":"cat /srv/../x"}`, fails},
		{"args.cmd.matches('^cat /srv/')", `{"cmd":"cat /srv/../x"}`, fails},
		{"args.source.contains('Sales')", `{"source":"My Sales/../Eng"}`, fails},
		{"args.p.matches('/sales/')", `{"p":"/sales/../eng/Q1 plan.txt"}`, fails},

		{"args.p == '../a'", `{"p":"../a"}`, "true"},
		{"args.p != '' && args.p != 'main'", `{"p":"../a"}`, "true"},
		{"args.sql.startsWith('SELECT')", `{"sql":"SELECT 'a/../b'"}`, "true"},
		{"args.text.matches('(?i)urgent')", `{"text":"Urgent: see a/../b"}`, "true"},
		{"args.text.contains('</script>')", `{"text":"import x from '../../x'"}`, "false"},
		{"args.content.matches('AKIA[A-Z0-9/+]{16}')", `{"content":"import x from '../../lib/a'"}`, "false"},
		{`args.p.matches(r'(^|\s)AKIA[A-Z/]+')`, `{"p":"// a\nimport x from '../../lib/a'"}`, "false"},
		{"args.p.matches('https?://evil')", `{"p":"see [a](../../b.md) ok"}`, "false"},
		{"args.p.contains('https://')", `{"p":"see ../../b.md and use https: only"}`, "false"},
		{`args.content.matches(r'^\s*drop\s')`, `{"content":"../../lib"}`, "false"},
		{"args.content.contains('lib')", `{"content":"../../lib"}`, "true"},
		{"args.text.startsWith('/say')", `{"text":"/say well .. maybe..."}`, "true"},
		{inSales, `{"path":"/srv/sales/a","text":"../../b"}`, "true"},
	} {
		got := outcome(c.when, Request{On: record.Pattern{What: record.PatternResource, Name: "file:///a/../b"}, Args: []byte(c.args)})
		if !strings.Contains(got, c.want) {
			t.Errorf("%s with %s: got %s, want %s", c.when, c.args, got, c.want)
		}
	}
}
