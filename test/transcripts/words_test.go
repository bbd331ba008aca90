package transcripts

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// named are the methods whose first word says what they are about: the member of
// params with the name, and the one with what is beside it.
var named = map[string][2]string{
	mcp.ToolsCall:       {"name", "arguments"},
	mcp.PromptsGet:      {"name", "arguments"},
	mcp.ResourcesRead:   {"uri"},
	mcp.SkillsGet:       {"uri"},
	mcp.ResourcesSub:    {"uri"},
	mcp.ResourcesUnsub:  {"uri"},
	mcp.ResourceUpdated: {"uri"},
	mcp.SetLevel:        {"level"},
}

// parse is the message that a transcript writes as text. A request or an answer gets
// its id from who sends it.
func parse(text string) (*mcp.Message, error) {
	if rest, ok := strings.CutPrefix(text, "tool error "); ok {
		return mcp.Answer("0", mcp.WithField(textResult(rest), []byte("true"), "isError")), valid(rest)
	}
	if rest, ok := strings.CutPrefix(text, "error "); ok {
		return parseError(rest)
	}
	switch {
	case text == "":
		return nil, fmt.Errorf("nothing is said")
	case text[0] == '"':
		return mcp.Answer("0", textResult(text)), valid(text)
	case text[0] == '{':
		return mcp.Answer("0", []byte(text)), valid(text)
	}
	method, rest, _ := strings.Cut(text, " ")
	params, err := parseParams(method, rest)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(method, "notifications/") {
		return mcp.Notification(method, params), nil
	}
	return mcp.Request("0", method, params), nil
}

func valid(text string) error {
	if !json.Valid([]byte(text)) {
		return fmt.Errorf("%s is not JSON", text)
	}
	return nil
}

func textResult(quoted string) []byte {
	return []byte(`{"content":[{"type":"text","text":` + quoted + `}]}`)
}

// parseError reads: CODE "MESSAGE" [DATA].
func parseError(text string) (*mcp.Message, error) {
	var e mcp.Error
	from := json.NewDecoder(strings.NewReader(text))
	var data json.RawMessage
	if err := from.Decode(&e.Code); err != nil {
		return nil, err
	}
	if err := from.Decode(&e.Message); err != nil {
		return nil, err
	}
	if from.Decode(&data) == nil {
		e.Data = data
	}
	return mcp.Failed("0", &e), nil
}

// parseParams reads what stands behind a method: [NAME] [JSON] [with JSON].
func parseParams(method, text string) (params []byte, err error) {
	fields, isNamed := named[method]
	if isNamed && text != "" && text[0] != '{' && !strings.HasPrefix(text, "with ") {
		var name string
		name, text, _ = strings.Cut(text, " ")
		params = mcp.WithField(params, mcp.Quote(name), fields[0])
	}
	if text != "" && text[0] == '{' {
		from := json.NewDecoder(strings.NewReader(text))
		var object json.RawMessage
		if err := from.Decode(&object); err != nil {
			return nil, err
		}
		text = strings.TrimSpace(text[from.InputOffset():])
		if params == nil {
			params = object
		} else {
			params = mcp.WithField(params, object, fields[1])
		}
	}
	if more, ok := strings.CutPrefix(text, "with "); ok {
		members, err := mcp.ParseObject([]byte(more))
		if err != nil {
			return nil, err
		}
		for name, value := range members.All() {
			params = mcp.WithField(params, value, name)
		}
		text = ""
	}
	if text != "" {
		return nil, fmt.Errorf("%s: what does %q mean?", method, text)
	}
	return params, nil
}

// write is m as a transcript writes it.
func write(m *mcp.Message) string {
	switch m.Kind() {
	case mcp.KindResult:
		if failure := mcp.FromToolError(m); failure != m && bytes.Equal(mcp.AsToolError(failure, false).Result(), m.Result()) {
			return "tool " + write(failure)
		}
		return writeResult(m.Result())
	case mcp.KindFailure:
		e := m.Err()
		text := fmt.Sprintf("error %d %s", e.Code, mcp.Quote(e.Message))
		if data := mcp.WithoutField(e.Data, "request_id"); data != nil && string(data) != "{}" {
			text += " " + string(inTenths(data))
		}
		return text
	default:
		return strings.TrimSpace(m.Method() + " " + writeParams(m.Method(), m.Params()))
	}
}

var retryAfter = regexp.MustCompile(`"retry_after_ms":\d{4,}`)

// inTenths rounds how long a client is to wait to tenths of a second: a message between nodes more or
// less is no other rule.
func inTenths(data []byte) []byte {
	return retryAfter.ReplaceAllFunc(data, func(found []byte) []byte {
		name, text, _ := bytes.Cut(found, []byte(":"))
		ms, err := strconv.Atoi(string(text))
		if err != nil {
			return found
		}
		return fmt.Appendf(nil, "%s:%d", name, (ms+50)/100*100)
	})
}

func writeResult(result []byte) string {
	result = toolErrorID.ReplaceAll(result, nil)
	text := mcp.Field(mcp.WithoutField(result, "isError"), "content")
	quoted := bytes.TrimSuffix(bytes.TrimPrefix(text, []byte(`[{"type":"text","text":`)), []byte(`}]`))
	if !json.Valid(quoted) {
		return string(result)
	}
	if string(result) == string(textResult(string(quoted))) {
		return string(quoted)
	}
	if string(result) == string(mcp.WithField(textResult(string(quoted)), []byte("true"), "isError")) {
		return "tool error " + string(quoted)
	}
	return string(result)
}

func writeParams(method string, params []byte) string {
	fields, isNamed := named[method]
	name, ok := mcp.Text(mcp.Field(params, fields[0]))
	if !isNamed || !ok || name == "" || strings.ContainsAny(name, " {\"") {
		return string(params)
	}
	text := name
	if fields[1] != "" {
		if beside := mcp.Field(params, fields[1]); beside != nil {
			text += " " + string(beside)
			params = mcp.WithoutField(params, fields[1])
		}
	}
	if rest := mcp.WithoutField(params, fields[0]); string(rest) != "{}" {
		text += " with " + string(rest)
	}
	return text
}

// bare is m without what the protocol has every message say again.
func bare(m *mcp.Message) *mcp.Message {
	clean := func(object []byte) []byte {
		for _, key := range []string{
			mcp.MetaProtocolVersion, mcp.MetaClientCapabilities, mcp.MetaClientInfo, mcp.MetaServerInfo, mcp.MetaSubscriptionID, mcp.MetaCluster,
		} {
			if mcp.Meta(object, key) != nil {
				object = mcp.WithoutField(object, "_meta", key)
			}
		}
		if string(mcp.Field(object, "_meta")) == "{}" {
			object = mcp.WithoutField(object, "_meta")
		}
		return object
	}
	switch m.Kind() {
	case mcp.KindResult:
		result := clean(m.Result())
		if mcp.ResultType(result) == "complete" {
			result = mcp.WithoutField(result, "resultType")
		}
		return mcp.Answer(m.ID(), result)
	case mcp.KindFailure:
		return m
	default:
		params := clean(m.Params())
		if m.Method() == mcp.Cancelled {
			params = mcp.WithoutField(params, "requestId")
		}
		if string(params) == "{}" && m.Params() != nil && string(m.Params()) != "{}" {
			params = nil
		}
		if m.Kind() == mcp.KindRequest {
			return mcp.Request(m.ID(), m.Method(), params)
		}
		return mcp.Notification(m.Method(), params)
	}
}

// withoutToken is a request without its progress token, which is one of the gateway's own.
func withoutToken(m *mcp.Message) *mcp.Message {
	if mcp.Meta(m.Params(), mcp.MetaProgressToken) == nil {
		return m
	}
	params := mcp.WithoutField(m.Params(), "_meta", mcp.MetaProgressToken)
	if string(mcp.Field(params, "_meta")) == "{}" {
		params = mcp.WithoutField(params, "_meta")
	}
	return m.WithParams(params)
}
