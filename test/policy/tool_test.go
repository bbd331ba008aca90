package policy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// These markers identify the tool's messages, also after redaction and truncation.
const (
	resultMarker = "work is done"
	formMarker   = "enter a note"
	heldMarker   = "unreviewed"
	filler       = "and more "
)

// A step is one output of the tool, in neither era's format. At most one field is set. The zero step
// requests a retry without input.
type step struct {
	progress object
	form     object
	response object // has the member result or error
	drop     bool
}

// A run is one execution of the tool.
type run struct {
	*scenario // of the caller
	instance  *upstream
	session   string
	id        string // unique among all instances
	task      string // unique at its instance
	created   time.Time
	held      bool // it began at a held replica
	stop      context.CancelFunc
	inputs    chan result

	usedStates         sync.Map // by the index of their step
	delivered, dropped atomic.Bool

	stepsMu sync.Mutex
	steps   []step
	changed chan struct{} // closed when steps grows
	waiting bool          // the last step has no reply yet
}

// execute follows the plan. Like a real tool, it fails if it does not get its input.
func (r *run) execute(ctx context.Context, progressToken any) {
	if progressToken != nil && slices.Contains(r.planted, progressCard) {
		r.emit(step{progress: object{"progressToken": progressToken, "progress": 1, "message": r.mark + " " + progressCard}})
	}
	ok := sleep(ctx, r.preparation) && r.collectInput(ctx) && sleep(ctx, r.duration)
	if ok {
		r.reach(beforeResult)
	}
	done := resultMarker + " " + r.mark
	if r.held {
		done += " " + heldMarker
	}
	text := done + " and found " + r.plant(resultCard)
	switch {
	case !ok || ctx.Err() != nil:
		r.emit(step{response: object{"result": toolResult("interrupted", true)}})
	case r.ending == success && slices.Contains(r.planted, longTail):
		r.emit(step{response: object{"result": toolResult(text+" "+strings.Repeat(filler, 300)+longTail, false)}})
	case r.ending == success && r.member != "note":
		r.emit(step{response: object{"result": merge(toolResult(done, false), object{"structuredContent": object{r.member: r.plant(resultCard)}})}})
	case r.ending == success:
		r.emit(step{response: object{"result": toolResult(text, false)}})
	case r.ending == toolError:
		r.emit(step{response: object{"result": toolResult(r.failure.Message+"; "+text, true)}})
	case r.ending == protocolError:
		r.emit(step{response: object{"error": rpcError{r.failure.Code, r.failure.Message + "; " + text}}})
	default:
		r.emit(step{drop: true})
	}
}

func (r *run) collectInput(ctx context.Context) bool {
	r.reach(beforeForm)
	var requests []step
	if r.rounds.empty && r.server.modern && !r.server.tasks {
		requests = append(requests, step{})
	}
	for i := range r.rounds.forms {
		message, field := fmt.Sprintf("%s %s (%d)", formMarker, r.mark, i+1), object{"type": "string"}
		if r.member == "note" {
			message += " about " + r.plant(formCard)
		} else {
			field["description"] = r.plant(formCard)
		}
		requests = append(requests, step{form: object{"method": "elicitation/create", "params": object{
			"message":         message,
			"requestedSchema": object{"type": "object", "properties": object{r.member: field}},
		}}})
	}
	for _, request := range requests {
		if ctx.Err() != nil && r.instance.link != nil { // on a connection, the request would belong to no call
			return false
		}
		r.emit(request)
		select {
		case input := <-r.inputs:
			if request.form != nil && input.Action != "accept" {
				return false
			}
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func toolResult(text string, isError bool) object {
	return object{"content": []object{{"type": "text", "text": text}}, "isError": isError}
}

func (r *run) emit(s step) {
	r.record(toolSent, encode(merge(merge(s.progress, s.form), s.response)))
	r.stepsMu.Lock()
	defer r.stepsMu.Unlock()
	r.steps, r.waiting = append(r.steps, s), s.progress == nil && s.response == nil && !s.drop
	close(r.changed)
	r.changed = make(chan struct{})
}

// await returns step i. ok is false if ctx is done first.
func (r *run) await(ctx context.Context, i int) (_ step, ok bool) {
	for ctx.Err() == nil {
		r.stepsMu.Lock()
		steps, changed := r.steps, r.changed
		r.stepsMu.Unlock()
		if i < len(steps) {
			return steps[i], true
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return step{}, false
}

// reply delivers the input that step i requested.
func (r *run) reply(i int, input result) {
	if input.Content != nil {
		r.record(toolReceived, encode(input.Content))
	}
	r.stepsMu.Lock()
	defer r.stepsMu.Unlock()
	if r.waiting && i == len(r.steps)-1 {
		r.waiting = false
		r.inputs <- input
	}
}

// status returns the status of the run as a task, with its latest step and that step's index.
func (r *run) status() (status string, last step, i int) {
	r.stepsMu.Lock()
	defer r.stepsMu.Unlock()
	if i = len(r.steps) - 1; i >= 0 {
		last = r.steps[i]
	}
	switch {
	case r.waiting:
		return "input_required", last, i
	case last.response["result"] != nil:
		return "completed", last, i
	case last.response != nil, last.drop:
		return "failed", last, i
	default:
		return "working", last, i
	}
}

// key names step i in request IDs, event IDs and request states.
func (r *run) key(i int) string { return fmt.Sprint(r.id, "/", i) }
