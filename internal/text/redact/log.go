package redact

import (
	"context"
	"log/slog"
	"strings"
)

// Message is like [Text], for an error or log message. It also applies [URI] to every URL in the
// text.
func Message(text string) string {
	if strings.Contains(text, "://") {
		text = urlInText.ReplaceAllStringFunc(text, func(match string) string {
			address := strings.TrimRight(match, ":,;.)") // sentence punctuation
			return URI(address) + match[len(address):]
		})
	}
	return Text(text)
}

// Handler returns a handler that applies [Message] to each record's message and to its string and
// error attributes, and then passes the record to next.
func Handler(next slog.Handler) slog.Handler { return handler{next} }

type handler struct{ slog.Handler }

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	redacted := slog.NewRecord(r.Time, r.Level, Message(r.Message), r.PC)
	r.Attrs(func(a slog.Attr) bool {
		redacted.AddAttrs(attr(a))
		return true
	})
	return h.Handler.Handle(ctx, redacted)
}

func (h handler) WithAttrs(list []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs(list))}
}

func (h handler) WithGroup(name string) slog.Handler { return handler{h.Handler.WithGroup(name)} }

func attrs(list []slog.Attr) []slog.Attr {
	redacted := make([]slog.Attr, len(list))
	for i, a := range list {
		redacted[i] = attr(a)
	}
	return redacted
}

func attr(a slog.Attr) slog.Attr {
	a.Value = a.Value.Resolve()
	switch a.Value.Any().(type) {
	case string, error:
		a.Value = slog.StringValue(Message(a.Value.String()))
	case []slog.Attr:
		a.Value = slog.GroupValue(attrs(a.Value.Group())...)
	}
	return a
}
