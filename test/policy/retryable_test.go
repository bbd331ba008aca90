package policy

import (
	"context"
	"slices"
	"strings"
)

const retryableMarker = `"retryable":true`

// retryableCallHasNotStarted checks the error with which a call ends. A client repeats such a request without
// asking its user. If that request has input, or follows an abandoned request, only its own effects count.
func retryableCallHasNotStarted(_ history, call entries) string {
	if !call.of(returned).with(retryableMarker).exist() || call.of(pollFailed).exist() {
		return ""
	}
	sent := call.of(clientSent)
	if last := sent[len(sent)-1]; strings.Contains(last.text, `"requestState":"`) || call.of(gaveUp).exist() {
		call = call[slices.Index(call, last):]
	}
	if call.of(started, continued, toolReceived).exist() {
		return "the error is retryable although the tool has started"
	}
	return ""
}

// recordFailedPoll records whether the retryable error m concerns only a poll, and not the call of its task.
// The result of a legacy task has the same form in both cases, so the client asks for the status.
func (c *client) recordFailedPoll(ctx context.Context, task object, m message) {
	if m.Error == nil || !strings.Contains(m.text, retryableMarker) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, thinkingTime)
	defer cancel()
	if c.client.modern() || c.conn.request(ctx, "tasks/get", task).Result.Status != "failed" {
		c.record(pollFailed, "")
	}
}
