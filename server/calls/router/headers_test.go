package router

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func parse(t testing.TB, body string) *mcp.Message {
	t.Helper()
	m, err := mcp.Parse([]byte(body), mcp.Inbound)
	if err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	return m
}

// Each row is a way to open a request, and who answers it; see classify.
func TestEraIsDecidedPerRequest(t *testing.T) {
	const (
		bare   = `{"jsonrpc":"2.0","id":1,"method":"tools/list"}`
		meta   = `{"jsonrpc":"2.0","id":1,"method":"tools/list","params":{"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28"}}}`
		other  = `{"jsonrpc":"2.0","id":1,"method":"tools/list","params":{"_meta":{"progressToken":1}}}`
		open   = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25"}}`
		notice = `{"jsonrpc":"2.0","method":"notifications/initialized"}`
	)
	for name, c := range map[string]struct {
		version string // header; "" for none
		session bool
		body    string
		modern  bool
	}{
		"header and meta":                         {"2026-07-28", false, meta, true},
		"only meta":                               {"", false, meta, true},
		"only header":                             {"2026-07-28", false, bare, true},
		"header of a later revision":              {"2031-01-01", false, bare, true},
		"legacy header":                           {"2025-11-25", false, bare, false},
		"no claim":                                {"", false, bare, false},
		"a session's request with modern header":  {"2026-07-28", true, bare, false},
		"the same with other members in meta":     {"2026-07-28", true, other, false},
		"meta beside a session id":                {"2026-07-28", true, meta, true},
		"initialize after a modern discover":      {"2026-07-28", false, open, false},
		"a session's notification, modern header": {"2026-07-28", true, notice, false},
	} {
		q := &exchange.Request{Version: c.version, HasVersion: c.version != "", HasSession: c.session}
		if got := classify(q, parse(t, c.body)); got.modern != c.modern {
			t.Errorf("%s: modern = %v, want %v", name, got.modern, c.modern)
		}
	}
}

const mirroring = `{"tools":[{"name":"query","inputSchema":{"type":"object","properties":{` +
	`"region":{"type":"string","x-mcp-header":"Region"},"n":{"type":"integer","x-mcp-header":"N"},"b":{"type":"boolean","x-mcp-header":"B"}}}}]}`

func TestParamHeadersMustMirrorTheArguments(t *testing.T) {
	var mirrored []mcp.HeaderParam
	for tool := range strictjson.Elements(mcp.Field([]byte(mirroring), "tools")) {
		mirrored, _ = mcp.HeaderParams(mcp.Field(tool, "inputSchema"))
	}
	for name, c := range map[string]struct {
		arguments string
		headers   map[string]string
		ok        bool
	}{
		"mirrored":                      {`{"region":"eu","n":7,"b":true}`, map[string]string{"Region": "eu", "N": "7", "B": "true"}, true},
		"encoded":                       {`{"region":"é"}`, map[string]string{"Region": mcp.EncodeHeader("é")}, true},
		"integers by their value":       {`{"n":7}`, map[string]string{"N": "7.0"}, true},
		"absent on both sides":          {`{}`, nil, true},
		"null and absent":               {`{"region":null}`, nil, true},
		"a header that nobody asks for": {`{}`, map[string]string{"Other": "x"}, true},
		"missing header":                {`{"region":"eu"}`, nil, false},
		"missing argument":              {`{}`, map[string]string{"Region": "eu"}, false},
		"other text":                    {`{"region":"eu"}`, map[string]string{"Region": "us"}, false},
		"other number":                  {`{"n":7}`, map[string]string{"N": "8"}, false},
		"bad base64":                    {`{"region":"eu"}`, map[string]string{"Region": "=?base64?%%?="}, false},
	} {
		q := &exchange.Request{Param: func(name string) (string, bool) { v, ok := c.headers[name]; return v, ok }}
		e := checkParams(q, []byte(`{"arguments":`+c.arguments+`}`), mirrored)
		if c.ok != (e == nil) || e != nil && e.Code != mcp.CodeHeaderMismatch {
			t.Errorf("%s: error %v, want ok = %v", name, e, c.ok)
		}
	}
}

func TestAToolWhoseHeadersBreakARuleGoesAlone(t *testing.T) {
	bad := strings.Replace(mirroring, `"tools":[`, `"tools":[{"name":"bad","inputSchema":{"type":"object","properties":{"o":{"type":"object","x-mcp-header":"O"}}}},`, 1)
	if got := string(withoutBadHeaders([]byte(bad))); got != mirroring {
		t.Errorf("left is %s", got)
	}
}
