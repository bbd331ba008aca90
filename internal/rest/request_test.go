package rest

import (
	"bytes"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

var credential = Reserved{Headers: []string{"X-Api-Key"}, Query: []string{"api_key"}}

func operation(t testing.TB, request, arguments string) Operation {
	t.Helper()
	o := Operation{Name: "tool", Request: request}
	if err := strictjson.DecodeBytes([]byte(arguments), &o.Arguments); err != nil {
		t.Fatal(err)
	}
	return o
}

func compile(t testing.TB, request, arguments string) *Tool {
	t.Helper()
	tool, err := Compile(operation(t, request, arguments))
	if err != nil {
		t.Fatal(err)
	}
	return tool
}

// send returns the URL, the header Color and the body of a call, or its error.
func send(tool *Tool, arguments string) string {
	r, err := tool.Request([]byte(arguments), credential)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(r.URL(new(url.URL)).String() + " " + r.Header.Get("Color") + string(r.Body))
}

// The cases follow the style examples of the OpenAPI specification.
func TestStyles(t *testing.T) {
	values := []string{`"blue"`, `["blue","black"]`, `{"R":100,"G":200}`}
	for _, c := range []struct {
		in, style string
		explode   bool
		want      [3]string
	}{
		{InPath, Simple, false, [3]string{"/blue", "/blue,black", "/R,100,G,200"}},
		{InPath, Simple, true, [3]string{"/blue", "/blue,black", "/R=100,G=200"}},
		{InPath, Label, false, [3]string{"/.blue", "/.blue,black", "/.R,100,G,200"}},
		{InPath, Label, true, [3]string{"/.blue", "/.blue.black", "/.R=100.G=200"}},
		{InPath, Matrix, false, [3]string{"/;color=blue", "/;color=blue,black", "/;color=R,100,G,200"}},
		{InPath, Matrix, true, [3]string{"/;color=blue", "/;color=blue;color=black", "/;R=100;G=200"}},
		{InQuery, Form, false, [3]string{"/?color=blue", "/?color=blue,black", "/?color=R,100,G,200"}},
		{InQuery, Form, true, [3]string{"/?color=blue", "/?color=blue&color=black", "/?R=100&G=200"}},
		{InQuery, SpaceDelimited, false, [3]string{"/?color=blue", "/?color=blue%20black", "/?color=R%20100%20G%20200"}},
		{InQuery, PipeDelimited, false, [3]string{"/?color=blue", "/?color=blue%7Cblack", "/?color=R%7C100%7CG%7C200"}},
		{InQuery, TabDelimited, false, [3]string{"/?color=blue", "/?color=blue%09black", "/?color=R%09100%09G%09200"}},
		{InQuery, DeepObject, true, [3]string{"/?color=blue", "/?color%5B%5D=blue&color%5B%5D=black", "/?color%5BR%5D=100&color%5BG%5D=200"}},
		{InHeader, Simple, false, [3]string{"/ blue", "/ blue,black", "/ R,100,G,200"}},
		{InHeader, Simple, true, [3]string{"/ blue", "/ blue,black", "/ R=100,G=200"}},
	} {
		request := "GET /"
		if c.in == InPath {
			request += "{color}"
		}
		tool := compile(t, request, fmt.Sprintf(`{"color":{"in":%q,"style":%q,"explode":%t}}`, c.in, c.style, c.explode))
		for i, value := range values {
			if got := send(tool, `{"color":`+value+`}`); got != c.want[i] {
				t.Errorf("%s %s explode=%t: got %s, want %s", c.in, c.style, c.explode, got, c.want[i])
			}
		}
	}
}

func TestArgumentsAreSentExactlyOrRejected(t *testing.T) {
	for _, c := range []struct {
		request, arguments string
		calls              map[string]string // a request, or a part of the error
	}{
		{"GET /a/{id}", `{"id":{"in":"path","schema":{"type":"string"}}}`, map[string]string{
			`{"id":"x?z#%:;"}`:    "/a/x%3Fz%23%25%3A%3B",
			`{"id":"x/y"}`:        "slash",
			`{"id":"x\\y"}`:       "slash",
			`{"id":"x%2fy"}`:      "slash",
			`{"id":"x%2fy%"}`:     "slash",
			`{"id":"%2e%2e"}`:     "segment",
			`{"id":"%2e%2ex"}`:    "/a/%252e%252ex",
			`{"id":".."}`:         "segment",
			`{"id":"x/../y"}`:     "segment",
			`{"id":"..\\y"}`:      "segment",
			`{"id":"..;x"}`:       "segment",
			`{"id":""}`:           "must not be empty",
			`{"id":"a\u0000"}`:    "control",
			`{"id":5}`:            `"id": must be of type string`,
			`{}`:                  `missing argument "id"`,
			`{"ID":"a"}`:          `unknown argument "ID"`,
			`{"id":"a","id":"b"}`: `"id"`,
			`[]`:                  "must be an object",

			`{"id":"` + strings.Repeat("é", MaxURL/6+1) + `"}`: "the limit is 8192",
		}},
		{"GET /{file}", `{"file":{"in":"path","slashes":true}}`, map[string]string{
			`{"file":"a/b c"}`: "/a/b%20c",
			`{"file":"/host"}`: "empty path segment",
			`{"file":"a/./b"}`: "segment",
		}},
		{"GET /{file}", `{"file":{"in":"path","encoded_slashes":true}}`, map[string]string{
			`{"file":"a/b"}`:  "/a%2Fb",
			`{"file":"a?b/"}`: "empty path segment",
		}},
		{"GET /{name}", `{"name":{"in":"path","schema":{"pattern":"^shelves/[^/]+$"}}}`, map[string]string{
			`{"name":"shelves/1"}`:         "/shelves%2F1",
			`{"name":"shelves/1/books"}`:   "must have the form shelves/ID",
			`{"name":"shelves/1%2Fbooks"}`: "must have the form",
			`{"name":"users"}`:             "must have the form",
		}},
		{"GET /", `{"ids":{"in":"query","schema":{"anyOf":[{"type":"array","items":{"type":"integer"}},{"type":"null"}]}}}`, map[string]string{
			`{"ids":[7]}`:   "/?ids=7",
			`{"ids":["7"]}`: "must be of type integer",
		}},
		{"POST /", `{"f":{"in":"query","insert":{"/tenantId":"north"}},"body":{"in":"body","insert":{"/lines/*/tenantId":"north"}}}`, map[string]string{
			`{}`:         "/?tenantId=north",
			`{"f":null}`: "/?tenantId=north",
			`{"f":{"q":1},"body":{"lines":[{},{"tenantId":"north"}]}}`: `/?q=1&tenantId=north {"lines":[{"tenantId":"north"},{"tenantId":"north"}]}`,

			`{"f":{"a":[` + strings.Repeat("1,", 999) + `1]}}`:                    "at most 900 fields",
			`{"f":{"[tenant]x[id]":"south"}}`:                                     "closing bracket",
			`{"body":{"lines":[""]}}`:                                             "cannot add the constant",
			`{"f":{"a[b].c":1}}`:                                                  "/?a%5Bb%5D.c=1&tenantId=north",
			`{"f":{"TENANTID":"south"}}`:                                          "has fixed",
			`{"f":{"tenant_id__ne":"north"}}`:                                     "has fixed",
			`{"body":{"a":[{"b":{"tenant_id":null}}]}}`:                           "has fixed",
			`{"body":{"order":{"tenant":{"id":"south"}}}}`:                        "has fixed",
			`{"body":{"Operations":[{"op":"add","path":"urn:a:User:tenantId"}]}}`: "has fixed",
			`{"body":{"tenantId":["north","south"]}}`:                             "has fixed",
			`{"body":[{"op":"add","path":"/ten","value":[{"ant":{"id":1}}]}]}`:    "has fixed",
			`{"body":[{"op":"add","path":"/tenant/0","value":{"id":"south"}}]}`:   "has fixed",
			`{"body":[{"op":"add","path":"tenant[a eq 1]","value":{"id":"s"}}]}`:  "has fixed",
			`{"body":[{"op":"add","path":"/tenant/0/id","value":"south"}]}`:       "has fixed",
			`{"body":[{"op":"add","path":"/tenant","value":{"id":"south"}}]}`:     "has fixed",
			`{"body":[{"op":"replace","path":"/tenantId","value":"south"}]}`:      "has fixed",
		}},
		{"PATCH /", `{"user":{"in":"query","value":"7"},"body":{"in":"body","schema":{"properties":{"user":{}}}}}`, map[string]string{
			`{"body":{"user":7}}`: `/?user=7 {"user":7}`,
			`{"body":{"user":8}}`: "would overwrite a constant",
		}},
		{"GET /{a}.{b}", `{"a":{"in":"path"},"b":{"in":"path"}}`, map[string]string{
			`{"a":"x","b":"y"}`:   "/x.y",
			`{"a":"x.z","b":"y"}`: "separates it",
			`{"a":null,"b":"y"}`:  "must not be null",
		}},
		{"GET /?v=1", `{"n":{"in":"query","schema":{"type":"integer","default":3}},"o":{"in":"query"},"p":{"in":"query","style":"pipeDelimited"},"t":{"in":"query","value":"c"}}`, map[string]string{
			`null`:                        "/?v=1&t=c",
			`{"n":12345678901234567890}`:  "/?v=1&n=12345678901234567890&t=c",
			`{"o":{"a&t":"b&t=d"}}`:       "/?v=1&a%26t=b%26t%3Dd&t=c",
			`{"n":"5"}`:                   "must be of type integer",
			`{"n":1.5}`:                   "must be of type integer",
			`{"t":"d"}`:                   "unknown argument",
			`{"o":{"T":1}}`:               "another parameter",
			`{"o":{"n[]":1}}`:             "another parameter",
			`{"o":{"v":2}}`:               "another parameter",
			`{"o":{"api.key":1}}`:         "credential",
			`{"o":{"api[key":1}}`:         "credential",
			`{"o":{"access_token":1}}`:    "credential",
			`{"o":{"_method":"DELETE"}}`:  "override the method",
			`{"o":{"a":{"api_key":"k"}}}`: "only strings",
			`{"p":["a|b"]}`:               "delimiter",
		}},
		{"DELETE /", `{"f":{"in":"query","style":"deepObject","required":true},"own":{"in":"query","name":"f[owner]"}}`, map[string]string{
			`{"f":{"a":[{"b":1}]}}`: "/?f%5Ba%5D%5B0%5D%5Bb%5D=1",
			`{"f":{"owner":1}}`:     "another parameter",
			`{"f":{"a][b":1}}`:      "brackets",
			`{"f":{}}`:              "must not be empty",
		}},
		{"POST /", `{"color":{"in":"header"},"key":{"in":"header","name":"x_api_key"},"q":{"in":"query","content_type":"application/json"},"body":{"in":"body"}}`, map[string]string{
			`{"color":"a\r\nHost: b"}`:        "control",
			`{"color":" a"}`:                  "white space",
			`{"key":"k"}`:                     "credential",
			`{"q":{"a": 1}}`:                  "/?q=%7B%22a%22%3A1%7D",
			`{"body":{"z": 1.10, "a": null}}`: `/ {"z":1.10,"a":null}`,
			`{"body":{"_method":"PUT"}}`:      "override the method",
		}},
		{"POST /", `{"to":{"in":"query"},"body":{"in":"body","content_type":"application/x-www-form-urlencoded",
			"encoding":{"m":{"style":"deepObject"},"e":{"style":"form"}},
			"schema":{"properties":{"sum":{"type":"integer"},"m":{}},"patternProperties":{"^a\\[b\\]$":{"type":"boolean"}}}}}`, map[string]string{
			`{"body":{"sum":1,"l":["a b","&"],"m":{"k":2},"j":{"x":1}}}`: "/ sum=1&l=a%20b&l=%26&m%5Bk%5D=2&j=%7B%22x%22%3A1%7D",

			`{"body":{"sum":"9"}}`:         "must be of type integer",
			`{"body":{"a[b]":"true"}}`:     "must be of type boolean",
			`{"body":{"e":{"sum":9}}}`:     "another field",
			`{"body":{"x":1,"e":{"x":9}}}`: "another field",
			`{"body":{"m[k]":9}}`:          "another field",
			`{"body":{"to":1}}`:            "another parameter",
			`{"to":{"sum":9}}`:             "another parameter",
			`{"body":{"api_key":1}}`:       "credential",
		}},
		{"POST /", `{"tenant":{"in":"query","value":"own"},"body":{"in":"body","content_type":"multipart/form-data","schema":{"properties":{"tenant":{}}}}}`, map[string]string{
			`{"body":{"tenant":"other"}}`: "another parameter",
		}},
		{"PUT /", `{"body":{"in":"body","content_type":"text/plain"}}`, map[string]string{
			`{"body":"a\nb"}`: "/ a\nb",
			`{"body":{}}`:     "must be of type string",
		}},
	} {
		tool := compile(t, c.request, c.arguments)
		for arguments, want := range c.calls {
			if got := send(tool, arguments); got != want && (got[0] == '/' || want[0] == '/' || !strings.Contains(got, want)) {
				t.Errorf("%s with %.80s: got %s, want %s", c.request, arguments, got, want)
			}
		}
	}
}

func TestMultipartSendsTextFields(t *testing.T) {
	tool := compile(t, "POST /", `{"body":{"in":"body","content_type":"multipart/form-data"}}`)
	r, err := tool.Request([]byte(`{"body":{"a":"x\r\n--y","b":[1,2],"c":[{"d":true}]}}`), credential)
	if err != nil {
		t.Fatal(err)
	}
	_, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	form, err := multipart.NewReader(bytes.NewReader(r.Body), parameters["boundary"]).ReadForm(1 << 20)
	want := map[string][]string{"a": {"x\r\n--y"}, "b": {"1", "2"}, "c": {`{"d":true}`}}
	if err != nil || !reflect.DeepEqual(form.Value, want) {
		t.Errorf("got %v, %v", form, err)
	}
	if got := send(tool, `{"body":{"a\"; filename=\"f":1}}`); !strings.Contains(got, "must not contain") {
		t.Errorf("a field became a file: %s", got)
	}
}

func TestMultipartSendsFiles(t *testing.T) {
	tool := compile(t, "POST /", `{"body":{"in":"body","content_type":"multipart/form-data",
		"encoding":{"scan":{"file":true,"filename":"name"},"more":{"file":true}}}}`)
	r, err := tool.Request([]byte(`{"body":{"scan":"/wA=","name":"a.pdf","more":["R0lGODlh","YQ"]}}`), credential)
	if err != nil {
		t.Fatal(err)
	}
	_, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	var parts []string
	for form := multipart.NewReader(bytes.NewReader(r.Body), parameters["boundary"]); ; {
		part, err := form.NextPart()
		if err != nil {
			break
		}
		content, _ := io.ReadAll(part)
		parts = append(parts, fmt.Sprintf("%s %s %s %q", part.FormName(), part.FileName(), part.Header.Get("Content-Type"), content))
	}
	want := []string{`scan a.pdf application/pdf "\xff\x00"`, `more file.gif image/gif "GIF89a"`, `more file.txt text/plain "a"`}
	if !reflect.DeepEqual(parts, want) {
		t.Errorf("got %q", parts)
	}
	for arguments, want := range map[string]string{`{"scan":"a b"}`: "base64", `{"scan":"YQ","name":"../a"}`: "file's name"} {
		if got := send(tool, `{"body":`+arguments+`}`); !strings.Contains(got, want) {
			t.Errorf("%s: got %s", arguments, got)
		}
	}
}

func FuzzRequestRetainsItsStructure(f *testing.F) {
	f.Add(`{"id":"a/b","o":{"k":[1,"&"]},"d":{"a":[{"b":1}]},"color":["x"],"body":{"k2":{"a":1}}}`)
	f.Add(`{"id":["..",""],"o":{"api_key":1},"body":{"tenant":"b"}}`)
	tool := compile(f, "POST /a/{id}/b?v=1", `{"id":{"in":"path"},"o":{"in":"query"},"d":{"in":"query","style":"deepObject"},
		"tenant":{"in":"query","value":"own"},"color":{"in":"header"},"body":{"in":"body","content_type":"application/x-www-form-urlencoded"}}`)
	base := &url.URL{Scheme: "https", Host: "api.example", Path: "/base/"}
	f.Fuzz(func(t *testing.T, arguments string) {
		r, err := tool.Request([]byte(arguments), credential)
		if err != nil {
			return
		}
		u, err := base.Parse(r.URL(base).String()) // also resolves dot segments
		if err != nil {
			t.Fatal(err)
		}
		segments := strings.Split(u.EscapedPath(), "/")
		if u.Host != base.Host || len(segments) != 5 || segments[2] != "a" || segments[3] == "" || segments[4] != "b" {
			t.Errorf("the URL is %s", u)
		}
		fields, err := url.ParseQuery(u.RawQuery + "&" + string(r.Body))
		if err != nil || fields.Has("api_key") || fmt.Sprint(fields["v"], fields["tenant"]) != "[1] [own]" {
			t.Errorf("the fields are %v, %v", fields, err)
		}
		if strings.ContainsAny(r.Header.Get("Color"), "\r\n\x00") {
			t.Errorf("the headers are %q", r.Header)
		}
	})
}
