package demo

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// languages are the completions for the review prompt's language argument.
var languages = []string{"c", "c++", "erlang", "elixir", "go", "haskell", "java", "javascript", "ocaml", "python", "ruby", "rust", "typescript", "zig"}

func (s *Server) addPrompts() {
	s.mcp.AddPrompt(&mcp.Prompt{Name: "haiku", Title: "A haiku", Description: "Asks for a haiku about consensus."},
		func(context.Context, *mcp.GetPromptRequest) (*mcp.GetPromptResult, error) {
			return prompt("Write a haiku about nodes that agree."), nil
		})
	s.mcp.AddPrompt(&mcp.Prompt{
		Name: "review", Title: "Review code", Description: "Asks for a review of some code.",
		Arguments: []*mcp.PromptArgument{
			{Name: "language", Description: "the programming language; supports completion", Required: true},
			{Name: "code", Description: "the code"},
		},
	}, review)
}

func review(_ context.Context, r *mcp.GetPromptRequest) (*mcp.GetPromptResult, error) {
	language := r.Params.Arguments["language"]
	if language == "" {
		return nil, &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "the prompt review needs the argument language"}
	}
	return prompt(fmt.Sprintf("Review this code, written in %s:\n\n%s", language, r.Params.Arguments["code"])), nil
}

// prompt returns a result with a single user message.
func prompt(said string) *mcp.GetPromptResult {
	return &mcp.GetPromptResult{Messages: []*mcp.PromptMessage{{Role: "user", Content: &mcp.TextContent{Text: said}}}}
}

// complete handles completion/complete. No list exceeds the 100 values that a result may hold.
func (s *Server) complete(_ context.Context, r *mcp.CompleteRequest) (*mcp.CompleteResult, error) {
	var values []string
	switch ref, name := r.Params.Ref, r.Params.Argument.Name; {
	case ref.Name == "review" && name == "language":
		values = slices.Clone(languages)
	case ref.URI == notePrefix+"{name}" && name == "name":
		values = s.notes.names()
	default:
		return nil, &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: fmt.Sprintf("nothing completes the argument %q of %s%s", name, ref.Name, ref.URI)}
	}
	values = slices.DeleteFunc(values, func(v string) bool { return !strings.HasPrefix(v, r.Params.Argument.Value) })
	return &mcp.CompleteResult{Completion: mcp.CompletionResultDetails{Values: values, Total: len(values)}}, nil
}
