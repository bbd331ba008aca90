package guardrail

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// checkSize compares the JSON size of p with the limit of r.
func checkSize(r *Rule, p *payload) finding {
	size := len(p.content())
	if int64(size) <= r.MaxSize.Bytes() {
		return finding{}
	}
	f := finding{action: r.Action, counts: map[string]uint64{"size": 1}, reason: fmt.Sprintf("it has %d bytes, and the limit is %d", size, r.MaxSize.Bytes())}
	if r.Action != record.ActionTruncate {
		return f
	}
	notice := fmt.Sprintf("[Truncated by the guardrail %s: the result has %d bytes, and the limit is %d. Send a narrower request.]", r.Name, size, r.MaxSize.Bytes())
	if f.changed = truncate(p, int(r.MaxSize.Bytes()), notice); f.changed == nil {
		f.action = record.ActionBlock
	}
	return f
}

// TruncateResult cuts the result of a tool call to limit bytes. It retains a short last block, which can
// hold the link to the next page.
func TruncateResult(result []byte, limit int) []byte {
	blocks, advice := slices.Collect(strictjson.Elements(mcp.Field(result, "content"))), "Send a narrower request"
	if slices.ContainsFunc(blocks, func(block []byte) bool { return mcp.Field(block, "resource", "blob") != nil }) {
		advice = "The file is omitted. An administrator can raise max_result"
	}
	notice := fmt.Sprintf("[Truncated: the result has %d bytes, and the server's max_result is %d. %s.]", len(result), limit, advice)
	end := mcp.WithField([]byte(`{"type":"text"}`), mcp.Quote(notice), "text")
	if last := len(blocks) - 1; last > 0 && len(blocks[last]) < limit/2 {
		result, end = retainBlock(result, blocks, last, end)
	}
	result, end = retainRepeatNotice(result, end, limit-len(end))
	if cut := truncateList(result, "content", end, limit); cut != nil {
		return cut
	}
	return mcp.ToolError(notice)
}

// RepeatNotice starts the block that marks the result of an earlier call. Truncation retains it, or the
// model would assume that the tool ran again.
const RepeatNotice = "This is the result of your "

// retainBlock moves block i of a tool's result in front of notice.
func retainBlock(result []byte, blocks [][]byte, i int, notice []byte) (rest, end []byte) {
	others := mcp.Array(slices.Concat(blocks[:i], blocks[i+1:]))
	return mcp.WithField(result, others, "content"), slices.Concat(blocks[i], []byte(","), notice)
}

// retainRepeatNotice moves the block that marks a repeat, if any, in front of notice. The notices of
// earlier truncations can follow that block.
func retainRepeatNotice(result, notice []byte, limit int) (rest, end []byte) {
	blocks := slices.Collect(strictjson.Elements(mcp.Field(result, "content")))
	for i, block := range slices.Backward(blocks) {
		if len(block) >= limit/2 {
			break
		}
		if text, _ := mcp.Text(mcp.Field(block, "text")); strings.HasPrefix(text, RepeatNotice) {
			return retainBlock(result, blocks, i, notice)
		}
	}
	return result, notice
}

// truncate returns the text of p in at most limit bytes, or nil if its content cannot be cut.
func truncate(p *payload, limit int, notice string) []byte {
	if p.kind != kindResult || mcp.ResultType(p.text) != mcp.ResultComplete {
		return nil
	}
	block := mcp.WithField([]byte(`{"type":"text"}`), mcp.Quote(notice), "text")
	switch p.method {
	case mcp.ToolsCall:
		result, end := retainRepeatNotice(p.text, block, limit)
		if cut := truncateList(result, "content", end, limit); cut != nil {
			return cut
		}
		// Clients accept a result without the structuredContent of its outputSchema only as an error.
		result = mcp.WithField(mcp.WithoutField(result, "structuredContent"), []byte("true"), "isError")
		if structured := mcp.Field(p.text, "structuredContent"); structured != nil && len(mcp.Field(result, "content")) <= len("[]") {
			result = mcp.WithField(result, mcp.Array([][]byte{mcp.WithField(block, mcp.Quote(string(structured)), "text")}), "content")
		}
		return truncateList(result, "content", end, limit)
	case mcp.PromptsGet:
		return truncateList(p.text, "messages", mcp.WithField([]byte(`{"role":"user"}`), block, "content"), limit)
	case mcp.ResourcesRead:
		for first := range strictjson.Elements(mcp.Field(p.text, "contents")) {
			uri, _ := mcp.Text(mcp.Field(first, "uri"))
			return truncateList(p.text, "contents", mcp.WithField(mcp.WithField(nil, mcp.Quote(uri), "uri"), mcp.Quote(notice), "text"), limit)
		}
	}
	return nil
}

// textPaths holds the locations of text in a content block, a resource and a prompt message.
var textPaths = [][]string{{"text"}, {"resource", "text"}, {"content", "text"}, {"content", "resource", "text"}}

// truncateList cuts the list in a member of result and appends the element last. It returns nil if
// the rest of result alone exceeds limit. An element without text, such as an image, is omitted if
// it does not fit.
func truncateList(result []byte, member string, last []byte, limit int) []byte {
	room := limit - len(mcp.WithField(result, mcp.Array([][]byte{last}), member))
	if room < 0 {
		return nil
	}
	var list [][]byte
elements:
	for element := range strictjson.Elements(mcp.Field(result, member)) {
		if len(element) < room {
			list, room = append(list, element), room-len(element)-len(",")
			continue
		}
		for _, path := range textPaths {
			quoted := mcp.Field(element, path...)
			text, ok := mcp.Text(quoted)
			if !ok {
				continue
			}
			if cut := cutText(text, room-len(",")-(len(element)-len(quoted))); cut != nil {
				list = append(list, mcp.WithField(element, cut, path...))
			}
			break elements
		}
	}
	return mcp.WithField(result, mcp.Array(append(list, last)), member)
}

// cutText returns the start of text as a JSON string of at most room bytes, or nil if nothing fits.
// It cuts at the end of a line unless that would lose more than half.
func cutText(text string, room int) []byte {
	for n := min(room, len(text)); n > 0; {
		for n > 0 && n < len(text) && !utf8.RuneStart(text[n]) {
			n--
		}
		start := text[:n]
		if end := strings.LastIndexByte(start, '\n'); end >= n/2 && n < len(text) {
			start = start[:end+1]
		}
		quoted := mcp.Quote(start)
		if len(quoted) <= room {
			return quoted
		}
		n = min(len(start)*room/len(quoted), n-1) // escapes made it longer
	}
	return nil
}
