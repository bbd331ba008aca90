package record

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestGuardrailErrorsNameTheField(t *testing.T) {
	for spec, want := range map[string]string{
		`{"action":"block"}`: "",
		`{"webhook":"https://a.example","may_change":true,"approvals":2}`:          "",
		`{"detect":["card"],"action":"approve","by":"self"}`:                       "",
		`{"action":"approve","notify_format":"slack","notify_credential":"slack"}`: "",

		`{"action":"approve","notify_url_credential":"url","notify_credential":"key"}`:    "",
		`{"action":"approve","notify_url_credential":"url","notify":"https://a.example"}`: "the credential holds the URL",
		`{"action":"block","qualified_ids":true}`:                                         "requires authzen",
		`{}`:                                  "action: is missing",
		`{"on":[],"action":"block"}`:          "on: is missing",
		`{"on":["token/x"],"action":"block"}`: "is an admin resource",
		`{"on":["prompt/a/b"],"action":"approve"}`:               "only tool calls can be approved",
		`{"action":"redact"}`:                                    "requires detect or patterns",
		`{"action":"truncate","max_size":"1KiB","in":"both"}`:    "in: must be results",
		`{"action":"truncate","max_size":"10B"}`:                 "max_size: must be at least",
		`{"action":"block","in":"results"}`:                      "in: must be arguments",
		`{"action":"approve","detect":["card"],"in":"results"}`:  "in: must be arguments",
		`{"action":"block","detect":["card"],"max_size":"1KiB"}`: "use only one of",
		`{"action":"block","taint":"web"}`:                       "cannot be used with taint",
		`{"action":"block","for":"1h"}`:                          "for: requires taint",
		`{"action":"once","for":"25h"}`:                          "for: must be from 1s to 1d",
		`{"action":"once","detect":["card"]}`:                    "once cannot be used with a check",
		`{"action":"block","approvals":2}`:                       "requires the action approve",
		`{"action":"approve","by":"self","approvals":2}`:         "1 if by is self",
		`{"action":"approve","decide_within":"8d"}`:              "must be from 1s to 7d",
		`{"action":"approve","credential":"x"}`:                  "use notify_credential",
		`{"authzen":"https://a.example","may_change":true}`:      "may_change: requires webhook",
		`{"webhook":"ftp://a.example"}`:                          "webhook: scheme",
		`{"webhook":"https://a.example","on_error":"ignore"}`:    "on_error",
	} {
		g := Guardrail{On: []string{"*"}}
		if err := json.Unmarshal([]byte(spec), &g); err != nil {
			t.Fatal(err)
		}
		if err := g.Validate(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", spec, err, want)
		}
	}
}

func TestApprovalFromAnotherTimelineIsCanceled(t *testing.T) {
	before, after := Timeline{Number: 1}, Timeline{Number: 2}
	a := Approval{State: ApprovalApproved, Timeline: before, Expires: 100}
	if a.StateAt(before, 99) != ApprovalApproved || a.StateAt(after, 99) != ApprovalCanceled || a.Answers(after, 99) {
		t.Errorf("got %v before and %v after a restore", a.StateAt(before, 99), a.StateAt(after, 99))
	}
}
