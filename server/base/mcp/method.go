package mcp

import (
	"maps"
	"slices"
)

// The request methods of all protocol versions.
const (
	Initialize          = "initialize"           // legacy
	Ping                = "ping"                 // legacy
	Discover            = "server/discover"      // modern
	SubscriptionsListen = "subscriptions/listen" // modern
	ToolsList           = "tools/list"
	ToolsCall           = "tools/call"
	ResourcesList       = "resources/list"
	TemplatesList       = "resources/templates/list"
	ResourcesRead       = "resources/read"
	ResourcesSub        = "resources/subscribe"   // legacy
	ResourcesUnsub      = "resources/unsubscribe" // legacy
	PromptsList         = "prompts/list"
	PromptsGet          = "prompts/get"
	Complete            = "completion/complete"
	SetLevel            = "logging/setLevel" // legacy

	// Server-to-client requests. In the modern era, they are input requests inside a result.
	SamplingCreate    = "sampling/createMessage"
	ElicitationCreate = "elicitation/create"
	RootsList         = "roots/list"

	// Tasks: core in 2025-11-25, an extension later.
	TasksGet    = "tasks/get"
	TasksUpdate = "tasks/update"
	TasksResult = "tasks/result"
	TasksList   = "tasks/list"
	TasksCancel = "tasks/cancel"

	// The skills extension.
	SkillsList = "skills/list"
	SkillsGet  = "skills/get"
)

// The notification methods of all protocol versions.
const (
	Initialized          = "notifications/initialized"
	Cancelled            = "notifications/cancelled"
	Progress             = "notifications/progress"
	LogMessage           = "notifications/message"
	ResourceUpdated      = "notifications/resources/updated"
	ResourcesListChanged = "notifications/resources/list_changed"
	ToolsListChanged     = "notifications/tools/list_changed"
	PromptsListChanged   = "notifications/prompts/list_changed"
	RootsListChanged     = "notifications/roots/list_changed"
	ElicitationComplete  = "notifications/elicitation/complete"
	TaskStatus           = "notifications/tasks/status"
	TaskChanged          = "notifications/tasks"
	Acknowledged         = "notifications/subscriptions/acknowledged"
)

// methods interns the known method names.
var methods = func() map[string]string {
	known := make(map[string]string)
	for _, m := range []string{
		Initialize, Ping, Discover, SubscriptionsListen, ToolsList, ToolsCall, ResourcesList, TemplatesList, ResourcesRead,
		ResourcesSub, ResourcesUnsub, PromptsList, PromptsGet, Complete, SetLevel, SamplingCreate, ElicitationCreate, RootsList,
		TasksGet, TasksUpdate, TasksResult, TasksList, TasksCancel, Initialized, Cancelled, Progress, LogMessage, ResourceUpdated,
		ResourcesListChanged, ToolsListChanged, PromptsListChanged, RootsListChanged, ElicitationComplete, TaskStatus, TaskChanged, Acknowledged,
		SkillsList, SkillsGet,
	} {
		known[m] = m
	}
	return known
}()

// Methods returns all client and server methods of all protocol versions, sorted.
func Methods() []string { return slices.Sorted(maps.Keys(methods)) }

// LegacyOnly reports whether method was removed in the modern era. Modern servers reject it with
// CodeMethodNotFound.
func LegacyOnly(method string) bool {
	switch method {
	case Initialize, Ping, SetLevel, ResourcesSub, ResourcesUnsub, TasksList, TasksResult,
		SamplingCreate, ElicitationCreate, RootsList, Initialized, RootsListChanged, ElicitationComplete:
		return true
	default:
		return false
	}
}

// ModernOnly reports whether method was introduced in the modern era.
func ModernOnly(method string) bool {
	switch method {
	case Discover, SubscriptionsListen, Acknowledged, TasksUpdate, TaskChanged:
		return true
	default:
		return false
	}
}

// TakesInput reports whether a modern server can respond to method with an input_required result.
func TakesInput(method string) bool {
	return method == ToolsCall || method == PromptsGet || method == ResourcesRead
}

// NameField returns the member of params that the Mcp-Name header mirrors, or "" if the method has
// no such member.
func NameField(method string) string {
	switch method {
	case ToolsCall, PromptsGet, EventsPoll, EventsStream, EventsSubscribe, EventsUnsubscribe:
		return "name"
	case ResourcesRead:
		return "uri"
	case TasksGet, TasksUpdate, TasksCancel:
		return "taskId"
	default:
		return ""
	}
}

// Keys of _meta that the protocol reserves.
const (
	MetaProtocolVersion    = "io.modelcontextprotocol/protocolVersion"    // every modern request
	MetaClientCapabilities = "io.modelcontextprotocol/clientCapabilities" // every modern request
	MetaClientInfo         = "io.modelcontextprotocol/clientInfo"
	MetaLogLevel           = "io.modelcontextprotocol/logLevel"
	MetaServerInfo         = "io.modelcontextprotocol/serverInfo" // modern results
	MetaSubscriptionID     = "io.modelcontextprotocol/subscriptionId"
	MetaProgressToken      = "progressToken"

	// MetaCluster is an mcpraft extension that identifies the sending cluster in the first request
	// to an upstream and in the response. It is used to detect an upstream that loops back to the
	// same cluster.
	MetaCluster = "io.github.mcpraft/cluster"

	// MetaApproval describes the approval of a call, in its result or in the progress that it reports
	// while it is held.
	MetaApproval = "io.github.mcpraft/approval"

	// MetaSessions names a session backend. In initialize params it is the backend that is
	// sufficient for the client, and in the result it is the backend that the session uses.
	MetaSessions = "io.github.mcpraft/sessions"
)

// Meta returns a member of the _meta object of params or a result, or nil if it is absent.
func Meta(object []byte, key string) []byte { return Field(object, "_meta", key) }

// WithoutProtocolMeta removes the modern protocol's keys from the _meta of params or a result, for
// a legacy recipient. It also removes _meta if that leaves it empty.
func WithoutProtocolMeta(object []byte) []byte {
	if Field(object, "_meta") == nil {
		return object
	}
	for _, key := range []string{MetaProtocolVersion, MetaClientCapabilities, MetaClientInfo, MetaLogLevel, MetaServerInfo, MetaSubscriptionID} {
		object = WithoutField(object, "_meta", key)
	}
	if string(Field(object, "_meta")) == "{}" {
		object = WithoutField(object, "_meta")
	}
	return object
}
