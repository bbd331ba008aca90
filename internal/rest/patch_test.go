package rest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// patchTool returns a tool with the constant tenantId, which another tool inserts in the object owner.
func patchTool(t *testing.T) *Tool {
	t.Helper()
	o := operation(t, "PATCH /", `{"body":{"in":"body"}}`)
	o.Fixed = map[string]string{"tenantId": "north", "example.com/team": "red", "namespace": "prod"}
	tool, err := Compile(o)
	if err != nil {
		t.Fatal(err)
	}
	Separate([]*Tool{tool, compile(t, "POST /", `{"body":{"in":"body","insert":{"/owner/tenantId":"north","/lines/*/tenantId":"north"}}}`)})
	return tool
}

func TestPatchesCannotChangeAConstant(t *testing.T) {
	tool := patchTool(t)
	for body, want := range map[string]string{
		`[{"op":"move","from":"/draft","path":"/a"}]`:                             "moved or copied",
		`[{"op":4,"From":"","path":"/a"}]`:                                        "moved or copied",
		`[{"op":"add","OP":"copy","from":"/b","path":"/a"}]`:                      "only one op",
		`[{"op":"replace","path":"","value":{}}]`:                                 "whole document",
		`[{"op":"remove","path":"/tenant"}]`:                                      "would omit",
		`[{"op":"remove","path":"/Owner/"}]`:                                      "would omit",
		`{"owner":null}`:                                                          "would omit",
		`[{"op":"add","path":"/tenant/id/0","value":"south"}]`:                    "has fixed",
		`[{"op":"add","path":["tenant","id"],"value":"south"}]`:                   "has fixed",
		`[{"op":"add","path":"#/tenant%49d","value":"south"}]`:                    "has fixed",
		`[{"op":"add","path":"/labels/example.com~1team","value":"blue"}]`:        "has fixed",
		`[{"op":"add","path":"tenant[a eq \"]\"].id","value":"south"}]`:           "has fixed",
		`[{"op":"add","path":"roles[tenantId eq \"south\"].a","value":1}]`:        "has fixed",
		`[{"op":"add","path":"/tenant/0","value":[[[[[[[[{"id":1}]]]]]]]]}]`:      "has fixed",
		`[{"op":"add","path":"/a","value":{"op":"add","path":"/b"}}]`:             "another step",
		`[{"op":"add","path":"/lines/-","value":{"n":2}}]`:                        "would omit",
		`[{"op":"replace","path":"/lines","value":[{"tenantId":"north"},{}]}]`:    "would omit",
		`[{"op":"remove","path":"/tenantId","value":"north"}]`:                    "has fixed",
		`[{"op":"add","value":{"tenant[a eq 1].id":"south"}}]`:                    "has fixed",
		`{"urn:a:2.0:User:tenantId":"south"}`:                                     "has fixed",
		`[{"op":"replace","path":"/lines/0","value":{"x":{"tenantId":"north"}}}]`: "would omit",
		`[{"op":"add","value":{"a":{"op":"add","value":{}}}}]`:                    "another step",
		`{"tenant__id__in":"south"}`:                                              "has fixed",
		`{"tenant[0][id]":"south"}`:                                               "has fixed",

		`[{"op":"replace","path":"/owner/name","value":"a","from":null}]`:  "",
		`[{"op":"remove","path":"/lines"}]`:                                "",
		`[{"op":"add","path":"/lines/-","value":{"tenantId":"north"}}]`:    "",
		`[{"op":"add","path":"emails[type eq \"work\"].value","value":1}]`: "",
		`{"note":null,"tenant":{"name":"a"}}`:                              "",
		`[{"op":"replace","path":"/name","value":null}]`:                   "",
		`[{"op":"test","path":"/owner/tenantId","value":"north"}]`:         "",
		`[{"op":"replace","path":"/owner","value":{"tenantId":"north"}}]`:  "",
		`[{"op":"remove","path":"/lines/0"}]`:                              "",
		`[{"op":"add","path":"/filter","value":{"op":"in","value":[1]}}]`:  "",
		`{"op":"between","from":1,"to":2}`:                                 "",
	} {
		if got := send(tool, `{"body":`+body+`}`); (got == "/ "+body) != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q", body, got, want)
		}
	}
}

// A document models the stored object at an API, as the values of its JSON pointers.
type document map[string]any

func (d document) remove(path string) {
	for pointer := range d {
		if strings.HasPrefix(pointer+"/", path+"/") {
			delete(d, pointer)
		}
	}
}

func (d document) add(path string, value any) {
	d.remove(path)
	d[path] = value
	fields, _ := value.(map[string]any)
	for name, field := range fields {
		d.add(path+"/"+name, field)
	}
}

func TestRandomPatchesRetainTheStoredConstants(t *testing.T) {
	tool, random := patchTool(t), rand.New(rand.NewPCG(1, 2))
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	name := func() string { return pick("tenant", "id", "tenantId", "owner", "draft", "name") }
	pointer := func() string { return pick("", "/"+name(), "/"+name()+"/"+name()) }
	accepted := 0
	for range 5000 {
		value := []any{nil, "north", "south"}[random.IntN(3)]
		for range random.IntN(3) {
			value = map[string]any{name(): value}
		}
		op, path, from := pick("add", "replace", "remove", "move", "copy"), pointer(), pointer()
		step, _ := json.Marshal(map[string]any{"op": op, "path": path, "from": from, "value": value})
		if _, err := tool.Request(fmt.Appendf(nil, `{"body":[%s]}`, step), Reserved{}); err != nil {
			continue
		}
		accepted++
		d := document{"/tenantId": "north", "/tenant/id": "north", "/owner/tenantId": "north"}
		d.add("/draft", map[string]any{"id": "south", "tenantId": "south"})
		if op == "move" || op == "copy" {
			value = d[from]
		}
		if op == "move" {
			d.remove(from)
		}
		if d.remove(path); op != "remove" {
			d.add(path, value)
		}
		if d["/tenantId"] != "north" || d["/tenant/id"] != "north" || d["/owner/tenantId"] != "north" {
			t.Fatalf("%s results in %v", step, d)
		}
	}
	if accepted < 500 {
		t.Errorf("only %d steps were accepted", accepted)
	}
}
