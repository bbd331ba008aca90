package packages

// secret is the value of every key and password.
const secret = "planted-Zk3Jx9QpL2mZ8vB4"

// The runners. A server uses the first one, which init writes, unless it needs more.
const (
	defaultRunner = ""
	filesRunner   = "files"    // has sandbox.write, which binds its servers to a node
	directRunner  = "database" // has sandbox.ports
)

// A server is a published package. Its texts can have the placeholders of newWorld.
// docs/guides/packages.md lists the servers, with their additions and differences.
type server struct {
	alias  string
	pkg    string // as in a runner's list
	runner string

	line string   // from the README in the package
	env  []string // from the same README

	// Both sides get these additions to the README.
	extraArgs string
	extraEnv  []string

	prepare []toolCall // run once on each side, before the first comparison
	call    toolCall   // the results are compared

	// varies matches the parts of the result that differ between any two runs. Nothing else is normalized.
	varies string

	// The known differences. The test also fails if one of them disappears.
	extraTools   []string          // only the cluster lists these tools
	missingTools []string          // only the launcher lists these tools
	renamedTools []string          // the cluster lists these tools under other names
	insertions   map[string]string // by tool, the text that the cluster adds to its definition
	otherResult  string            // the results differ, and only that of the cluster has this text
}

// noTelemetry is given to every server, on both sides.
var noTelemetry = []string{"DO_NOT_TRACK=1", "OTEL_SDK_DISABLED=true"}

var fastMCPOffline = []string{"FASTMCP_CHECK_FOR_UPDATES=off"}

const selectNote = `{"sql": "SELECT 'Replace the ' || 'disk' AS note"}`

var servers = []server{
	{
		alias: "everything",
		pkg:   "npm:@modelcontextprotocol/server-everything",
		line:  "npx -y @modelcontextprotocol/server-everything",
		call:  toolCall{"get-sum", `{"a": 20, "b": 22}`, "42"},

		// A process that serves several sessions is told that its clients support elicitation and sampling.
		extraTools: []string{"trigger-elicitation-request", "trigger-sampling-request", "trigger-url-elicitation"},
	},
	{
		// It writes into its own package.
		alias:   "memory",
		pkg:     "npm:@modelcontextprotocol/server-memory",
		line:    "npx -y @modelcontextprotocol/server-memory",
		prepare: []toolCall{{"create_entities", `{"entities": [{"name": "Ada", "entityType": "person", "observations": []}]}`, ""}},
		call:    toolCall{"read_graph", `{}`, "Ada"},
	},
	{
		alias:   "files",
		pkg:     "npm:@modelcontextprotocol/server-filesystem",
		runner:  filesRunner,
		line:    "npx -y @modelcontextprotocol/server-filesystem {shared}",
		prepare: []toolCall{{"write_file", `{"path": "{shared}/note.txt", "content": "` + note + `"}`, "Successfully"}},
		call:    toolCall{"read_text_file", `{"path": "{shared}/note.txt"}`, note},
	},
	{
		// It has a database client in JavaScript.
		alias: "postgres",
		pkg:   "npm:@modelcontextprotocol/server-postgres",
		line:  "npx -y @modelcontextprotocol/server-postgres postgresql://registry:" + secret + "@" + postgresHost + "/postgres",
		call:  toolCall{"query", selectNote, note},
	},
	{
		// It has optional dependencies, one of which needs a compiler. Its database is on the node's machine.
		alias: "dbhub",
		pkg:   "npm:@bytebase/dbhub",
		line:  "npx -y @bytebase/dbhub@latest --dsn {postgres}",
		call:  toolCall{"execute_sql", selectNote, note},
	},
	{
		// It has optional native dependencies.
		alias:    "mongodb",
		pkg:      "npm:mongodb-mcp-server",
		line:     "npx -y mongodb-mcp-server@latest --readOnly",
		env:      []string{"MDB_MCP_CONNECTION_STRING=mongodb://" + mongoHost + "/myDatabase"},
		extraEnv: []string{"MDB_MCP_TELEMETRY=disabled"},
		call:     toolCall{"list-collections", `{"connectionId": "preconfigured", "database": "local"}`, "startup_log"},
		varies:   uuid, // it delimits untrusted data
	},
	{
		// Chromium listens on a Unix socket.
		alias:     "playwright",
		pkg:       "npm:@playwright/mcp",
		line:      "npx @playwright/mcp@latest",
		extraArgs: "--headless --no-sandbox --executable-path {chromium}",
		call:      toolCall{"browser_navigate", `{"url": "http://` + intranetHost + `/page"}`, note},
		varies:    timestamp, // in the name of the snapshot
	},
	{
		alias:     "devtools",
		pkg:       "npm:chrome-devtools-mcp",
		line:      "npx -y chrome-devtools-mcp@latest",
		extraArgs: "--headless --chrome-arg=--no-sandbox --executable-path {chromium} --no-performance-crux",
		extraEnv:  []string{"CHROME_DEVTOOLS_MCP_NO_USAGE_STATISTICS=1", "CHROME_DEVTOOLS_MCP_NO_UPDATE_CHECKS=1"},
		call:      toolCall{"new_page", `{"url": "http://` + intranetHost + `/page", "timeout": 60000}`, note},
	},
	{
		// Chromium listens on a TCP port, and an install script would download a browser.
		alias: "puppeteer",
		pkg:   "npm:@modelcontextprotocol/server-puppeteer",
		line:  "npx -y @modelcontextprotocol/server-puppeteer",
		env: []string{
			`PUPPETEER_LAUNCH_OPTIONS={"headless": true, "executablePath": "{chromium}", "args": ["--no-sandbox"]}`,
			"ALLOW_DANGEROUS=true",
		},
		extraEnv: []string{"PUPPETEER_SKIP_DOWNLOAD=true"},
		call:     toolCall{"puppeteer_navigate", `{"url": "http://` + intranetHost + `/page"}`, "Navigated to"},
	},
	{
		// It configures undici itself.
		alias: "context7",
		pkg:   "npm:@upstash/context7-mcp",
		line:  "npx -y @upstash/context7-mcp --api-key " + secret,
		call:  toolCall{"query-docs", `{"libraryId": "/example/disks", "query": "What next?"}`, note},
	},
	{
		// It has an optional native dependency, and stores logs and tokens.
		alias: "ms365",
		pkg:   "npm:@softeria/ms-365-mcp-server",
		line:  "npx -y @softeria/ms-365-mcp-server --org-mode",
		env:   []string{"MS365_MCP_OAUTH_TOKEN=" + secret},
		call:  toolCall{"list-mail-messages", `{}`, note},

		// The catalog quarantines a definition above 64 KiB, and shortens a name above 64 characters.
		missingTools: []string{"create-sharepoint-list", "create-team-channel", "update-team-channel"},
		renamedTools: []string{
			"create-sharepoint-site-onenote-section-group-section",
			"list-sharepoint-site-onenote-notebook-section-groups",
			"list-sharepoint-site-onenote-notebook-sections",
			"list-sharepoint-site-onenote-section-group-section-groups",
			"list-sharepoint-site-onenote-section-group-sections",
		},
	},
	{
		// It uses axios.
		alias: "notion",
		pkg:   "npm:@notionhq/notion-mcp-server",
		line:  "npx -y @notionhq/notion-mcp-server",
		env:   []string{"NOTION_TOKEN=" + secret},
		call:  toolCall{"API-post-search", `{"query": "disk"}`, note},
	},
	{
		alias: "firecrawl",
		pkg:   "npm:firecrawl-mcp",
		line:  "npx -y firecrawl-mcp@latest",
		env:   []string{"FIRECRAWL_API_KEY=" + secret},
		call:  toolCall{"firecrawl_scrape", `{"url": "https://www.example.com/page"}`, note},
	},
	{
		alias: "github",
		pkg:   "npm:@modelcontextprotocol/server-github",
		line:  "npx -y @modelcontextprotocol/server-github",
		env:   []string{"GITHUB_PERSONAL_ACCESS_TOKEN=" + secret},
		call:  toolCall{"get_issue", `{"owner": "ops", "repo": "disks", "issue_number": 1}`, note},
	},
	{
		// It has a pool of undici agents.
		alias:    "gitlab",
		pkg:      "npm:@zereight/mcp-gitlab",
		line:     "npx -y @zereight/mcp-gitlab@latest",
		env:      []string{"GITLAB_PERSONAL_ACCESS_TOKEN=" + secret, "GITLAB_API_URL=https://gitlab.example.com/api/v4"},
		extraEnv: []string{"GITLAB_DISABLE_VERSION_CHECK=true"},
		call:     toolCall{"list_labels", `{"project_id": "1"}`, note},
	},
	{
		// The AWS SDK creates its own agent.
		alias:    "bedrock",
		pkg:      "npm:@modelcontextprotocol/server-aws-kb-retrieval",
		line:     "npx -y @modelcontextprotocol/server-aws-kb-retrieval",
		env:      []string{"AWS_ACCESS_KEY_ID=" + secret, "AWS_SECRET_ACCESS_KEY=" + secret, "AWS_REGION=us-east-1"},
		extraEnv: []string{"AWS_EC2_METADATA_DISABLED=true"},
		call:     toolCall{"retrieve_from_aws_kb", `{"query": "disk", "knowledgeBaseId": "KB12345678"}`, note},
	},
	{
		// It wraps a Go program, which is an optional dependency.
		alias:     "kubernetes",
		pkg:       "npm:kubernetes-mcp-server",
		line:      "npx -y kubernetes-mcp-server@latest",
		extraArgs: "--kubeconfig {kubeconfig}",
		call:      toolCall{"resources_get", `{"apiVersion": "v1", "kind": "ConfigMap", "namespace": "ops", "name": "notes"}`, note},
	},
	{
		// It is a bridge to a remote server, and listens on loopback for a sign-in.
		alias: "remote",
		pkg:   "npm:mcp-remote",
		line:  "npx mcp-remote https://mcp.example.com/mcp --header Authorization:${AUTH_HEADER}",
		env:   []string{"AUTH_HEADER=Bearer " + secret},
		call:  toolCall{"read_note", `{}`, note},
	},
	{
		alias:  "time",
		pkg:    "pypi:mcp-server-time",
		line:   "uvx mcp-server-time",
		call:   toolCall{"convert_time", `{"source_timezone": "UTC", "time": "03:00", "target_timezone": "Asia/Tokyo"}`, "12:00:00+09:00"},
		varies: `\d{4}-\d\d-\d\d|[A-Z][a-z]+day`, // today
	},
	{
		alias:  "git",
		pkg:    "pypi:mcp-server-git",
		runner: filesRunner,
		line:   "uvx mcp-server-git --repository {shared}/repository",
		call:   toolCall{"git_status", `{"repo_path": "{shared}/repository"}`, "draft.txt"},
	},
	{
		// It uses httpx, and resolves the host first.
		alias: "fetch",
		pkg:   "pypi:mcp-server-fetch",
		line:  "uvx mcp-server-fetch",
		call:  toolCall{"fetch", `{"url": "https://www.example.com/page"}`, note},

		// With Node.js in PATH, its library runs npm install in its own directory to get a better parser.
		// A node hides Node.js from Python packages, because their installations are read-only.
		otherResult: `\n# Maintenance`,
	},
	{
		// It fails with the current SDK, also under uvx.
		alias: "sqlite",
		pkg:   "pypi:mcp-server-sqlite",
		line:  "uvx --with mcp<2 mcp-server-sqlite --db-path ${HOME}/test.db",
		prepare: []toolCall{
			{"create_table", `{"query": "CREATE TABLE notes (text)"}`, "created"},
			{"write_query", `{"query": "INSERT INTO notes VALUES ('` + note + `')"}`, "affected_rows"},
		},
		call: toolCall{"read_query", `{"query": "SELECT text FROM notes"}`, note},
	},
	{
		// It uses requests.
		alias:    "jira",
		pkg:      "pypi:mcp-atlassian",
		line:     "uvx mcp-atlassian",
		env:      []string{"JIRA_URL=https://jira.example.com", "JIRA_USERNAME=ada@example.com", "JIRA_API_TOKEN=" + secret},
		extraEnv: fastMCPOffline,
		call:     toolCall{"jira_get_issue", `{"issue_key": "OPS-1"}`, note},
	},
	{
		// Its wheel has a Go program.
		alias:    "grafana",
		pkg:      "pypi:mcp-grafana",
		line:     "uvx mcp-grafana",
		env:      []string{"GRAFANA_URL=https://grafana.example.com", "GRAFANA_SERVICE_ACCOUNT_TOKEN=" + secret},
		extraEnv: []string{"GRAFANA_USAGE_STATS=disabled"},
		call:     toolCall{"search_dashboards", `{"query": "disk"}`, note},

		// The catalog completes an array without items, which some model providers reject.
		insertions: map[string]string{"update_dashboard": `"items":{},`},
	},
	{
		// It connects through libpq, which no proxy can serve.
		alias:  "postgrespro",
		pkg:    "pypi:postgres-mcp",
		runner: directRunner,
		line:   "uvx postgres-mcp --access-mode=unrestricted",
		env:    []string{"DATABASE_URI={postgres}"},
		call:   toolCall{"execute_sql", selectNote, note},
	},
	{
		alias: "awsdocs",
		pkg:   "pypi:awslabs.aws-documentation-mcp-server",
		line:  "uvx awslabs.aws-documentation-mcp-server@latest",
		env:   []string{"FASTMCP_LOG_LEVEL=ERROR", "AWS_DOCUMENTATION_PARTITION=aws"},
		call:  toolCall{"read_documentation", `{"url": "https://docs.aws.amazon.com/disks.html"}`, note},
	},
	{
		alias:  "excel",
		pkg:    "pypi:excel-mcp-server",
		runner: filesRunner,
		line:   "uvx excel-mcp-server stdio --allow-dir {shared}",
		prepare: []toolCall{
			{"create_workbook", `{"path": "{shared}/notes.xlsx", "overwrite": true}`, "notes.xlsx"},
			{"write_range", `{"path": "{shared}/notes.xlsx", "sheet": "Sheet1", "at": "A1", "rows": [["` + note + `"]]}`, "A1"},
		},
		call: toolCall{"read_range", `{"path": "{shared}/notes.xlsx", "sheet": "Sheet1"}`, note},
	},
	{
		// It has a database in a native library, whose wheels end at Python 3.14.
		alias:    "duckdb",
		pkg:      "pypi:mcp-server-motherduck",
		line:     "uvx --python 3.14 mcp-server-motherduck --db-path :memory: --read-write --allow-switch-databases",
		extraEnv: fastMCPOffline,
		call:     toolCall{"execute_query", selectNote, note},
	},
	{
		// It has a database client in Python.
		alias:   "redis",
		pkg:     "pypi:redis-mcp-server",
		line:    "uvx --from redis-mcp-server@latest redis-mcp-server --url redis://" + redisHost + "/0",
		prepare: []toolCall{{"set", `{"key": "note", "value": "` + note + `"}`, "Successfully"}},
		call:    toolCall{"get", `{"key": "note"}`, note},
	},
	{
		// It uses aiohttp.
		alias:    "opensearch",
		pkg:      "pypi:opensearch-mcp-server-py",
		line:     "uvx opensearch-mcp-server-py",
		env:      []string{"OPENSEARCH_URL=https://search.example.com:443", "OPENSEARCH_USERNAME=ada", "OPENSEARCH_PASSWORD=" + secret},
		extraEnv: []string{"AWS_EC2_METADATA_DISABLED=true"},
		call:     toolCall{"SearchIndexTool", `{"index": "notes", "query_dsl": {"query": {"match_all": {}}}}`, note},
	},
}

// Patterns for server.varies.
const (
	uuid      = `[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`
	timestamp = `\d{4}-\d\d-\d\dT[\d:.-]+Z`
)
