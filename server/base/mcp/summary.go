package mcp

import (
	"bytes"
	"slices"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// maxSummary is the size limit of a summary, which is stored in addition to the message.
const maxSummary = 4 << 10

// The placeholders that replace the payload in a summary. The one for content is not empty,
// because an empty list is treated differently when a result is translated.
const (
	contentPlaceholder    = `[{}]`
	structuredPlaceholder = `{}`
)

// A summary is a result without its payload.
type summary struct {
	text    []byte
	payload payload
	loan    *loan // see Message.Lend
}

// A payload locates the values that a summary omits, relative to the start of the result.
type payload struct{ content, structured span }

// ResultSummary returns the result with placeholders for the payload of a tool result, so that the
// other members can be read and edited without scanning the payload. Two values can be replaced:
//
//   - structuredContent by {}, if it is an object;
//   - content by [{}], if it holds only text and image blocks without null members or _meta. Such
//     blocks name no resource and are valid in every protocol version.
//
// All other bytes are unchanged. The summary is recorded by [Parse] and [ContentAnswer], and is only an
// optimization: for any message, ResultSummary may return the complete result.
func (m *Message) ResultSummary() []byte {
	if m.summary != nil {
		return m.summary.text
	}
	return m.Result()
}

// WithResultSummary is like [Message.WithResult] for an edited [Message.ResultSummary] of m. It
// restores the payload wherever the placeholder is unchanged.
func (m *Message) WithResultSummary(edited []byte) *Message {
	if m.summary == nil {
		return m.WithResult(edited)
	}
	if Same(edited, m.summary.text) {
		return m
	}
	result, old := m.Result(), m.summary.payload
	s, at := &summary{text: edited}, m.parts[partResult]
	pieces := append(make([][]byte, 0, 7), m.wire[:at.from])
	done, size := 0, 0 // bytes of edited, and of the new result, that pieces covers
	restore := func(member strictjson.Member, from span) span {
		start := size + member.At - done
		pieces = append(pieces, edited[done:member.At], result[from.from:from.to])
		done, size = member.At+len(member.Value), start+from.len()
		return span{start, size}
	}
	for member := range strictjson.Members(edited) {
		switch {
		case string(member.Name) == `"content"` && string(member.Value) == contentPlaceholder && !old.content.none():
			s.payload.content = restore(member, old.content)
		case string(member.Name) == `"structuredContent"` && string(member.Value) == structuredPlaceholder && !old.structured.none():
			s.payload.structured = restore(member, old.structured)
		}
	}
	out := m.withEncoded(partResult, bytes.Join(append(pieces, edited[done:], m.wire[at.to:]), nil))
	out.summary = s
	return out
}

// ContentAnswer is like [Answer], but records a summary without scanning result. The first member of
// result must be content, with blocks that a summary can omit, and no other member can contain a "]".
func ContentAnswer(id ID, result []byte) *Message {
	w := builder{}
	w.member(partID, string(id))
	w.member(partResult, "{")
	from := w.parts[partResult].from
	w.wire = append(slices.Grow(w.wire[:from], len(result)+len("}")), result...)
	w.parts[partResult].to = len(w.wire)
	content := span{bytes.IndexByte(result, '['), bytes.LastIndexByte(result, ']') + 1}
	return w.message(Message{kind: KindResult, id: id, summary: summarize(result, payload{content: content})})
}

// summarize returns the summary of a valid result, or nil if it would be useless or too large.
func summarize(result []byte, p payload) *summary {
	omitted := p.content.len() + p.structured.len()
	if omitted == 0 || len(result)-omitted > maxSummary {
		return nil
	}
	cuts := [...]struct {
		span
		placeholder string
	}{{p.content, contentPlaceholder}, {p.structured, structuredPlaceholder}}
	if p.structured.from < p.content.from {
		cuts[0], cuts[1] = cuts[1], cuts[0]
	}
	text, done := make([]byte, 0, len(result)-omitted+len(contentPlaceholder+structuredPlaceholder)), 0
	for _, c := range cuts {
		if !c.none() {
			text, done = append(append(text, result[done:c.from]...), c.placeholder...), c.to
		}
	}
	return &summary{text: append(text, result[done:]...), payload: p}
}
