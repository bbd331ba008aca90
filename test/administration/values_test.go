package administration

// platformFiles holds the first configuration. See sequence.write for the variables.
const platformFiles = `{
	"credential key": {"kind":"header", "header":"X-Key", "value_file":"key"},
	"upstream wiki": {"url":"$URL/mcp", "credential":"key"},
	"upstream billing": {"url":"$URL/billing", "operations":[{"name":"refund","request":"POST /refunds","arguments":{"amount":{"in":"query","schema":{"type":"integer"}}}}]},
	"virtual desk": {"items":[{"of":"tool/billing/*"},{"of":"tool/wiki/read"}]},
	"token ci": {"hash":"$HASH0", "expires":"$SOON"},
	"access": {"mode":"enforce"},
	"role reader": {"permissions":["tools.call"], "resources":["server/*"]},
	"grant sales": {"subject":"group:corp#sales", "role":"reader"},
	"grant hr": {"subject":"group:corp#hr", "role":"user", "on":["server/wiki"]},
	"audit": {"calls":false, "usage":"users"},
	"listing wiki": {"server":"wiki", "description":"Pages", "visible_to":["group:corp#hr"]}
}`

// optionalFiles holds the documents that a sequence can add.
const optionalFiles = `{
	"block leave": {"subject":"$ALICE", "reason":"on leave"},
	"limit quota": {"limit":0, "window":"1h", "resources":["tool/wiki/edit"]},
	"hidden-tools": {"rules":[{"of":"tool/wiki/edit"}]},
	"firewall": {"default":"allow"},
	"sessions": {},
	"guardrail rule": {"on":["tool/billing/*"], "action":"block"},
	"source inside": {"url":"$URL/registry"}
}`

// teamFiles holds the upstream of the delegate.
const teamFiles = `{"upstream crm-shop": {"url":"$TEAM/v1", "operations":[
	{"name":"getOrder", "request":"GET /orders"},
	{"name":"deleteOrder", "request":"DELETE /orders"},
	{"name":"refund", "request":"POST /refunds", "arguments":{"amount":{"in":"query","schema":{"type":"integer"}}}}
]}}`

// values lists changes by kind and field; see spec.set. An apply is allowed to reject a change.
var values = map[string]map[string][]string{
	"credential": {
		"header":     {`"header":"X-Other"`, `"header":"X-Key"`},
		"value_file": {`"value_file":"wrong-key"`, `"value_file":"key"`},
	},
	"upstream": {
		"transport":        {`"transport":"sse"`, `"transport":null`},
		"url":              {`"url":"$URL/moved/mcp"`},
		"command":          {`"command":"missing","url":null,"credential":null`},
		"session_mode":     {`"session_mode":"per_principal"`, `"session_mode":"shared"`},
		"request_timeout":  {`"request_timeout":"1m"`},
		"credential":       {`"credential":null`, `"credential":"key"`},
		"secret_ref":       {`"secret_ref":"missing","credential":null`},
		"fallback_urls":    {`"fallback_urls":["$URL/second/mcp"]`},
		"pool":             {`"pool":{"size":2}`},
		"disabled":         {`"disabled":true`, `"disabled":false`},
		"metadata":         {`"metadata":{"team":"docs"}`},
		"pin":              {`"pin":"changes"`, `"pin":"everything"`, `"pin":"off"`},
		"cache":            {`"cache":[{"what":"lists","ttl":"1m","public":true}]`, `"cache":[{"what":"lists","ttl":"1m"}]`},
		"protocol_version": {`"protocol_version":"2026-07-28"`, `"protocol_version":null`},
		"host_header":      {`"host_header":"elsewhere"`, `"host_header":null`},
		"identity_header":  {`"identity_header":"X-User"`},
		"forward_headers":  {`"forward_headers":["X-A","X-B"]`, `"forward_headers":["X-A"]`, `"forward_headers":null`},
		"max_result":       {`"max_result":"2KiB"`},
		"operations": {
			`"operations":[{"name":"refund","request":"POST /refunds","read_only":true,"arguments":{"amount":{"in":"query"}}}]`,
			`"operations":[{"name":"refund","request":"POST /refunds","arguments":{"amount":{"in":"query"}}},{"name":"read","request":"GET /read","arguments":{"id":{"in":"query","required":true}}}]`,
			`"operations":[{"name":"list","request":"GET /refunds"}]`,
		},
		"withhold_incompatible": {`"withhold_incompatible":true`},
		"header_credential":     {`"header_credential":"key"`, `"header_credential":null`},
		"event_webhooks":        {`"event_webhooks":true`, `"event_webhooks":null`},
		"overrides": {
			`"overrides":[{"tools":["*"],"set":{"amount":900}}]`, `"overrides":[{"tools":["read"],"set":{"amount":5}}]`,
			`"overrides":[{"tools":["edit"],"hint":"read_only"}]`, `"overrides":[{"tools":["*"],"except":["edit"],"hint":"destructive"}]`, `"overrides":null`,
		},
	},
	"virtual": {
		"title":        {`"title":"Desk"`},
		"instructions": {`"instructions":"Be brief."`},
		"items":        {`"items":[{"of":"tool/wiki/*"}]`, `"items":[{"of":"tool/billing/*"}]`, `"items":[{"of":"tool/wiki/read","as":"lookup"}]`},
	},
	"token": {
		"hash":      {`"hash":"$HASH0"`, `"hash":"$HASH1"`},
		"expires":   {`"expires":"$SOON"`, `"expires":"$LATER"`},
		"user":      {`"user":{"issuer":"mcpraft","subject":"robot"}`, `"user":null`},
		"client_id": {`"client_id":"editor"`},
		"admin":     {`"admin":true,"roles":null`, `"admin":null`},
		"scopes":    {`"scopes":["read"]`, `"scopes":null`},
		"roles":     {`"roles":[{"role":"user","on":["server/wiki"]}],"admin":null`, `"roles":[{"role":"reader"}],"admin":null`, `"roles":null`},
		"sessions":  {`"sessions":"memory"`},
	},
	"access": {
		"mode":          {`"mode":"open"`, `"mode":"observe"`, `"mode":"enforce"`},
		"disclose":      {`"disclose":true`},
		"max_staleness": {`"max_staleness":"1m"`},
	},
	"role": {
		"description": {`"description":"Reads"`},
		"permissions": {`"permissions":["prompts.get"]`, `"permissions":["tools.call","prompts.get"]`},
		"resources":   {`"resources":["server/desk"]`, `"resources":["server/*","!tool/wiki/edit"]`, `"resources":["tool/wiki/*"]`},
		"when":        {`"when":"tool.read_only"`, `"when":"args.amount < 500"`, `"when":"caller.client == 'script'"`, `"when":null`},
	},
	"grant": {
		"subject": {`"subject":"issuer:corp"`, `"subject":"user:$BOB"`, `"subject":"client:corp#script"`, `"subject":"group:corp#crm"`},
		"role":    {`"role":"reader"`, `"role":"user"`, `"role":"viewer"`},
		"on":      {`"on":["server/billing"]`, `"on":["server/wiki","server/desk"]`, `"on":null`},
		"scopes":  {`"scopes":["write"]`, `"scopes":["read"]`},
		"expires": {`"expires":"$SOON"`, `"expires":"$PAST"`},

		"also": {
			`"also":[{"on":["server/billing"]}]`, `"also":[{"on":["server/desk"],"scopes":["write"]}]`,
			`"also":[{"on":["server/wiki"],"expires":"$SOON"},{"on":["server/billing"],"expires":"$PAST"}]`,
		},
	},
	"block": {
		"subject": {`"subject":"$ALICE"`, `"subject":"$BOB"`, `"subject":"client:corp#script"`},
		"reason":  {`"reason":"under review"`, `"reason":null`},
		"until":   {`"until":"$SOON"`, `"until":"$PAST"`},
	},
	"limit": {
		"limit":       {`"limit":0`, `"limit":1000`},
		"window":      {`"window":"24h"`},
		"algorithm":   {`"algorithm":"token_bucket"`},
		"burst":       {`"burst":1000,"limit":1000`},
		"per":         {`"per":["user"]`},
		"subjects":    {`"subjects":["group:corp#sales"]`},
		"resources":   {`"resources":["server/billing"]`, `"resources":["tool/wiki/read"]`},
		"when_unsure": {`"when_unsure":"refuse"`},
		"wait":        {`"wait":"100ms","limit":1000`},
	},
	"hidden-tools": {"rules": {`"rules":[]`, `"rules":[{"of":"tool/wiki/*"},{"of":"tool/wiki/read","show":true}]`, `"rules":[{"of":"tool/billing/refund"}]`}},
	"firewall": {
		"default": {`"default":"deny","rules":[{"action":"allow","protocol":"tcp","source":"127.0.0.0/8"}]`},
		"rules":   {`"default":"allow","rules":[{"action":"deny","protocol":"tcp","source":"192.0.2.0/24"}]`},
	},
	"audit": {
		"calls":      {`"calls":true`, `"calls":false`},
		"rules":      {`"rules":[{"arguments":"none"}]`},
		"keep_for":   {`"keep_for":"24h"`},
		"keep_bytes": {`"keep_bytes":134217728`},
		"when_full":  {`"when_full":"drop"`, `"when_full":"refuse"`},
		"usage":      {`"usage":"users"`, `"usage":"totals"`},
	},
	"sessions": {
		"ttl":               {`"ttl":"1h"`},
		"max_total":         {`"max_total":5000`},
		"max_per_principal": {`"max_per_principal":50`},
		"backend":           {`"backend":"memory"`},
	},
	"guardrail": {
		"description": {`"description":"No refunds"`},
		"on":          {`"on":["server/wiki"]`, `"on":["server/desk"]`, `"on":["server/wiki","server/billing"]`},
		"except":      {`"except":["tool/wiki/read"]`, `"except":null`},
		"who":         {`"who":["group:corp#sales"]`, `"who":null`},
		"when":        {`"when":"tool.destructive"`, `"when":"args.amount > 500"`, `"when":"args.amount > 5000"`},
		"detect":      {`"detect":["secrets"]`},
		"patterns":    {`"patterns":["server-ran"]`, `"patterns":["a,b","never"]`},
		"max_size":    {`"max_size":"1KiB"`},
		"webhook":     {`"webhook":"$URL/check/mcp"`},
		"in":          {`"in":"arguments"`},
		"action":      {`"action":"block"`, `"action":"redact","patterns":["server-ran"]`},
		"observe":     {`"observe":true`, `"observe":null`},
	},
	"listing": {
		"title":       {`"title":"Wiki"`},
		"description": {`"description":"Other pages"`},
		"contact":     {`"contact":"docs@example.org"`},
		"request_url": {`"request_url":"https://example.org/request"`},
		"visible_to":  {`"visible_to":["issuer:corp"]`, `"visible_to":["group:corp#sales"]`, `"visible_to":["group:corp#hr","group:corp#crm"]`, `"visible_to":null`},
		"public":      {`"public":true,"visible_to":null`},
		"status":      {`"status":"deprecated"`, `"status":"deleted"`},
	},
	"source": {
		"url":        {`"url":"$URL/other"`},
		"credential": {`"credential":"key"`},
		"disabled":   {`"disabled":true`},
	},
	"operation": {
		"name":             {`"name":"tidy"`, `"name":"getReport"`},
		"request":          {`"request":"DELETE /orders"`, `"request":"POST /refunds"`, `"request":"GET /reports"`},
		"description":      {`"description":"Does it."`},
		"read_only":        {`"read_only":true`, `"read_only":false`, `"read_only":null`},
		"accept":           {`"accept":"text/plain"`},
		"other_routes":     {`"other_routes":["/orders/all"]`},
		"fixed":            {`"fixed":{"tenant":"north"}`},
		"response_headers": {`"response_headers":["X-Next"]`},
		"arguments":        {`"arguments":{"sum":{"in":"query","name":"amount","schema":{"type":"integer"}}}`, `"arguments":{"amount":{"in":"query","value":900}}`},
	},
}

// exempt lists the fields that need a kind of server or a flow that only the policy model has, and the
// fields that only name another source for a value.
var exempt = map[string]string{
	"credential": "kind token_url client_id scopes resource login query user basic auth_method issuer client_assertion variables value_env keep_secret",
	"upstream": "files home files_node downloads recovery failover_timeout health_check plain server_name server_ca client_credential require_sandbox origin balance weights openapi operations_digest url_file url_env " +
		"package extras with python prerelease bin args env personal_env",
	"token":    "keep_secret hand_over home",
	"sessions": "cleanup_interval tombstone_ttl",
	"guardrail": "authzen credential may_change timeout on_error qualified_ids taint for by approvals decide_within use_within " +
		"notify notify_format notify_credential notify_arguments notify_url_credential",
	"listing": "server document",
}
