package observe

// A Question is a row of the dashboard. Its panels answer it.
type Question struct {
	Text   string
	Panels []Panel
}

// A Panel is one query. In each {} of it, filters for the cluster and the node are added; $server
// is the regular expression of the servers that were chosen. A line of the plot is called after
// what the query sums up by, else after its node.
type Panel struct {
	Title string
	Unit  string // as Grafana calls it
	Query string
	Bad   float64 // the panel is one figure, red from here on; 0: a plot
}

// down is 0 for each server that does not answer: as the leader sees it, which listens to all, and
// processes as their nodes do.
const down = `max by (upstream) (mcpraft_upstream_healthy{upstream=~"$server",target!~"https?://.*"} or mcpraft_upstream_healthy{upstream=~"$server"} and on (cluster, instance) mcpraft_raft_is_leader{} == 1)`

// orZero makes a figure 0 only while a node reports, so that missing data does not look healthy.
const orZero = ` or 0 * count(mcpraft_problems{})`

// problems counts the entries of the list that match a filter. Every node reports the whole list.
func problems(filter string) string {
	return `sum(max by (cluster, level, kind, name, node, upstream) (mcpraft_problems{` + filter + `}))` + orZero
}

// Questions are the rows of the dashboard.
var Questions = []Question{
	{"Overview", []Panel{
		{"Alerts", "short", `count(ALERTS{alertname=~"Mcpraft.*",alertstate="firing"})` + orZero, 1},
		{"Problems", "short", problems(`level!="notice"`), 1},
		{"Nodes down", "short", problems(`name=~"unreachable|data_lost"`), 1},
		{"Nodes not ready", "short", `count(max by (cluster, node) (mcpraft_problems{name="not_ready"})) or count(mcpraft_ready{} == 0)` + orZero, 1},
		{"Upstreams down", "short", problems(`kind="upstream_down",upstream=~"$server"`), 1},
		{"Upstreams with errors", "short", `count(max by (cluster, upstream) (mcpraft_problems{kind="upstream_errors",level=~"fail|warn",upstream=~"$server"}))` + orZero, 1},
		{"Archive lag", "s", `max(mcpraft_wal_archive_lag_seconds{})`, 60},
		{"Backup age", "s", `time() - max(mcpraft_backup_last_success_timestamp_seconds{})`, 2 * 86400},
	}},
	{"Traffic", []Panel{
		{"Messages by method", "mps", `sum by (method) (rate(mcpraft_mcp_messages_total{}[$__rate_interval])) > 0`, 0},
		{"Messages by result", "mps", `sum by (result) (rate(mcpraft_mcp_messages_total{}[$__rate_interval]))`, 0},
		{"Messages by transport and direction", "mps", `sum by (transport, direction) (rate(mcpraft_transport_messages_total{}[$__rate_interval])) > 0`, 0},
		{"Live sessions", "short", `sum by (cluster) (max by (cluster) (mcpraft_sessions{}) or mcpraft_sessions_own{})`, 0},
		{"Authentication by method and result", "reqps", `sum by (method, result) (rate(mcpraft_auth_total{}[$__rate_interval]))`, 0},
		{"Requests denied by access control", "reqps", `sum by (permission) (rate(mcpraft_access_not_allowed_total{result="refused"}[$__rate_interval]))`, 0},
		{"Requests rejected by rate limits", "reqps", `sum by (limit) (rate(mcpraft_limits_refused_total{}[$__rate_interval]))`, 0},
	}},
	{"Tools", []Panel{
		{"Tool calls", "reqps", `topk(10, sum by (tool) (rate(mcpraft_tool_calls_total{tool=~"$server(__.+)?"}[$__rate_interval])))`, 0},
		{"Tool call duration, p50", "s", `topk(10, histogram_quantile(0.5, sum by (le, gen_ai_tool_name) (rate(mcp_server_operation_duration_seconds_bucket{gen_ai_tool_name=~"$server(__.+)?",gen_ai_tool_name!=""}[$__rate_interval]))) > 0)`, 0},
		{"Tool call duration, p99", "s", `topk(10, histogram_quantile(0.99, sum by (le, gen_ai_tool_name) (rate(mcp_server_operation_duration_seconds_bucket{gen_ai_tool_name=~"$server(__.+)?",gen_ai_tool_name!=""}[$__rate_interval]))) > 0)`, 0},
		{"Errors reported by tools", "reqps", `topk(10, sum by (tool) (rate(mcpraft_tool_calls_total{tool=~"$server(__.+)?",result="tool_error"}[$__rate_interval])))`, 0},
		{"Failed tool calls", "reqps", `topk(10, sum by (tool, result) (rate(mcpraft_tool_calls_total{tool=~"$server(__.+)?",result!~"ok|tool_error"}[$__rate_interval])))`, 0},
		{"Duration of other requests, p99", "s", `histogram_quantile(0.99, sum by (le, mcp_method_name) (rate(mcp_server_operation_duration_seconds_bucket{mcp_method_name!="tools/call"}[$__rate_interval]))) > 0`, 0},
	}},
	{"Upstreams", []Panel{
		{"Upstream health (1 = up, 0 = down)", "short", down, 0},
		{"Upstream response time, p99", "s", `histogram_quantile(0.99, sum by (le, upstream) (rate(mcpraft_upstream_call_seconds_bucket{upstream=~"$server"}[$__rate_interval]))) > 0`, 0},
		{"Failed upstream calls", "reqps", `sum by (upstream, code) (rate(mcpraft_upstream_calls_total{upstream=~"$server",code!="ok"}[$__rate_interval]))`, 0},
		{"Pool slots in use", "percentunit", `max by (upstream) (mcpraft_upstream_pool_in_use{upstream=~"$server"} / mcpraft_upstream_pool_size{})`, 0},
		{"Calls waiting for a pool slot", "short", `sum by (upstream) (mcpraft_upstream_pool_waiting{upstream=~"$server"})`, 0},
		{"Response cache hits by level", "reqps", `sum by (upstream, level) (rate(mcpraft_cache_hits_total{upstream=~"$server"}[$__rate_interval]))`, 0},
		{"Tools, prompts and resources to review", "short", `max by (server) (mcpraft_tools_unapproved{server=~"$server"})`, 0},
	}},
	{"Replication", []Panel{
		{"Leader changes per hour", "short", `round(sum by (cluster) (increase(mcpraft_raft_terms_led_total{}[1h])))`, 0},
		{"Read staleness (upper bound)", "s", `mcpraft_read_staleness_seconds{}`, 0},
		{"Commit latency, p99", "s", `histogram_quantile(0.99, sum by (le, cluster) (rate(mcpraft_raft_commit_seconds_bucket{}[$__rate_interval]))) > 0`, 0},
		{"Disk write latency, p99", "s", `histogram_quantile(0.99, sum by (le, instance) (rate(mcpraft_log_commit_seconds_bucket{}[$__rate_interval]))) > 0`, 0},
		{"Peer round-trip time", "s", `max by (instance, node) (mcpraft_peer_rtt_seconds{})`, 0},
		{"Pending proposals", "short", `mcpraft_raft_proposals_pending{}`, 0},
	}},
	{"Backup and recovery", []Panel{
		{"Age of the oldest unarchived change", "s", `max by (cluster) (mcpraft_wal_archive_lag_seconds{})`, 0},
		{"Archive spool usage", "percentunit", `mcpraft_wal_spool_bytes{} / mcpraft_wal_spool_max_bytes{}`, 0},
		{"Gaps in the log archive", "short", `max by (cluster) (mcpraft_pitr_gaps{})`, 0},
		{"Age of the latest backup", "s", `time() - max by (cluster) (mcpraft_backup_last_success_timestamp_seconds{})`, 0},
		{"Age of the latest verification by level", "s", `time() - max by (level) (mcpraft_backup_verify_last_success_timestamp_seconds{})`, 0},
		{"Duration of the latest restore drill", "s", `max by (cluster) (mcpraft_restore_drill_seconds{})`, 0},
	}},
	{"System resources", []Panel{
		{"CPU", "percentunit", `mcpraft_system_cpu_ratio{}`, 0},
		{"Memory", "percentunit", `mcpraft_system_memory_used_bytes{} / mcpraft_system_memory_total_bytes{}`, 0},
		{"Disk", "percentunit", `mcpraft_system_disk_used_bytes{} / mcpraft_system_disk_total_bytes{}`, 0},
		{"Network received", "binBps", `rate(mcpraft_system_network_receive_bytes_total{}[$__rate_interval])`, 0},
		{"Network sent", "binBps", `rate(mcpraft_system_network_transmit_bytes_total{}[$__rate_interval])`, 0},
		{"mcpraft resident memory", "bytes", `process_resident_memory_bytes{job="mcpraft"}`, 0},
	}},
}
