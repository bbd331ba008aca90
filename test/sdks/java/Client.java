import io.modelcontextprotocol.client.McpAsyncClient;
import io.modelcontextprotocol.client.McpClient;
import io.modelcontextprotocol.client.transport.HttpClientSseClientTransport;
import io.modelcontextprotocol.client.transport.HttpClientStreamableHttpTransport;
import io.modelcontextprotocol.json.McpJsonDefaults;
import io.modelcontextprotocol.json.McpJsonMapper;
import io.modelcontextprotocol.spec.McpClientTransport;
import io.modelcontextprotocol.spec.McpSchema.*;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.URI;
import java.net.http.HttpRequest;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import reactor.core.publisher.Mono;

/** Calls tools with the Java SDK. It reads and prints the same lines as programs/client.py. */
public class Client {
    // The asynchronous client adds to these lists before it returns the result that follows.
    static final List<String> progress = new ArrayList<>();
    static final List<String> logs = new ArrayList<>();

    static volatile List<String> changedTools;

    static McpAsyncClient connect(URI url, String token) {
        String origin = url.getScheme() + "://" + url.getAuthority();
        HttpRequest.Builder request = HttpRequest.newBuilder().header("Authorization", "Bearer " + token);
        McpClientTransport transport = url.getPath().endsWith("/sse")
                ? HttpClientSseClientTransport.builder(origin).sseEndpoint(url.getPath()).requestBuilder(request).build()
                : HttpClientStreamableHttpTransport.builder(origin).endpoint(url.getPath()).requestBuilder(request).build();
        McpAsyncClient client = McpClient.async(transport)
                .requestTimeout(Duration.ofMinutes(2))
                .initializationTimeout(Duration.ofMinutes(2))
                .capabilities(ClientCapabilities.builder().elicitation().sampling().build())
                .elicitation(form -> Mono.just(new ElicitResult(ElicitResult.Action.ACCEPT, Map.of("name", "Ada"))))
                .sampling(messages -> Mono.just(CreateMessageResult.builder(Role.ASSISTANT, "blue", "test").build()))
                .progressConsumer(p -> Mono.fromRunnable(
                        () -> progress.add(p.message() + " " + p.progress().intValue() + "/" + p.total().intValue())))
                .loggingConsumer(m -> Mono.fromRunnable(
                        () -> logs.add(m.level().name().toLowerCase(Locale.ROOT) + ": " + m.data())))
                .toolsChangeConsumer(tools -> Mono.fromRunnable(() -> changedTools = tools.stream().map(Tool::name).toList()))
                .build();
        client.initialize().block();
        client.listTools().block();
        return client;
    }

    @SuppressWarnings("unchecked")
    static Map<String, Object> call(McpAsyncClient client, Map<String, Object> command) {
        progress.clear();
        logs.clear();
        Map<String, Object> outcome = new HashMap<>();
        try {
            Map<String, Object> arguments = (Map<String, Object>) command.getOrDefault("arguments", Map.of());
            Map<String, Object> meta = command.containsKey("progress") ? Map.of("progressToken", "p") : null;
            CallToolResult result = client.callTool(new CallToolRequest((String) command.get("tool"), arguments, meta)).block();
            boolean failed = result.meta() != null && result.meta().containsKey("io.github.mcpraft/error");
            outcome.put(failed ? "error" : "text", ((TextContent) result.content().get(0)).text());
        } catch (RuntimeException e) {
            outcome.put("error", e.toString());
        }
        outcome.put("progress", progress.isEmpty() ? null : progress);
        outcome.put("logs", logs.isEmpty() ? null : logs);
        outcome.put("tools", changedTools);
        return outcome;
    }

    @SuppressWarnings("unchecked")
    public static void main(String[] args) throws Exception {
        McpJsonMapper json = McpJsonDefaults.getMapper();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        McpAsyncClient client = null;
        for (String line; (line = in.readLine()) != null; ) {
            Map<String, Object> command = json.readValue(line, Map.class);
            if (command.containsKey("tool")) {
                out.println(json.writeValueAsString(call(client, command)));
                continue;
            }
            if (client != null) {
                client.closeGracefully().block();
            }
            client = connect(URI.create((String) command.get("url")), (String) command.get("token"));
            out.println("{\"text\":\"connected\"}");
        }
    }
}
