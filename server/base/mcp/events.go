package mcp

import "strings"

// The methods of the events extension (SEP-3415). They are not among Methods, because an event type is no item
// that MCP defines, and a server can do any work for a subscription.
const (
	EventsList        = "events/list"
	EventsPoll        = "events/poll"
	EventsStream      = "events/stream"    // push: its response ends the subscription
	EventsSubscribe   = "events/subscribe" // webhook: the server posts events to the client's URL
	EventsUnsubscribe = "events/unsubscribe"

	EventsActive    = "notifications/events/active"
	EventOccurred   = "notifications/events/event"
	EventsHeartbeat = "notifications/events/heartbeat"
	EventsError     = "notifications/events/error"
)

// The error codes of the events extension are between CodeEventsCallback and CodeEventsNotFound.
const (
	CodeEventsNotFound    = -32023
	CodeEventsForbidden   = -32024
	CodeEventsUnsupported = -32026
	CodeEventsCallback    = -32027
)

// NamesEvent reports whether the params of method have the name of an event type, and its arguments.
func NamesEvent(method string) bool {
	return method == EventsPoll || method == EventsStream || method == EventsSubscribe || method == EventsUnsubscribe
}

// IsEventNotification reports whether a notification with the given method belongs to an events/stream request.
func IsEventNotification(method string) bool {
	return strings.HasPrefix(method, "notifications/events/")
}

// IsSubscription reports whether a request with the given method stays open to carry notifications.
func IsSubscription(method string) bool {
	return method == SubscriptionsListen || method == EventsStream
}
