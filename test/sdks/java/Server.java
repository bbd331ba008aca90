import io.modelcontextprotocol.server.McpServer;
import io.modelcontextprotocol.server.McpSyncServerExchange;
import io.modelcontextprotocol.server.transport.HttpServletSseServerTransportProvider;
import io.modelcontextprotocol.server.transport.HttpServletStreamableServerTransportProvider;
import io.modelcontextprotocol.spec.McpSchema.*;
import jakarta.servlet.http.HttpServlet;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.catalina.Context;
import org.apache.catalina.startup.Tomcat;

/** An HTTP server that uses the Java SDK: Server PORT. It serves Streamable HTTP at /mcp, and HTTP+SSE at /sse. */
public class Server {
    interface Handler {
        String call(McpSyncServerExchange exchange, CallToolRequest request) throws InterruptedException;
    }

    static final Map<String, Object> PERSON = Map.of("type", "object", "properties", Map.of("name", Map.of("type", "string")));

    static final Map<String, Handler> TOOLS = Map.of(
            "repeat", (exchange, request) -> {
                Thread.sleep(300);
                return ((String) request.arguments().get("text")).repeat((Integer) request.arguments().get("times"));
            },
            "progress", (exchange, request) -> {
                int steps = (Integer) request.arguments().get("steps");
                for (int step = 1; step <= steps; step++) {
                    String label = (String) request.arguments().get("label");
                    exchange.progressNotification(new ProgressNotification(request.progressToken(), step, (double) steps, label));
                    Thread.sleep(500);
                }
                return "done";
            },
            "log", (exchange, request) -> {
                exchange.loggingNotification(new LoggingMessageNotification(LoggingLevel.INFO, "java", "working"));
                return "done";
            },
            "elicit", (exchange, request) ->
                    (String) exchange.createElicitation(ElicitFormRequest.builder("What is your name?", PERSON).build()).content().get("name"),
            "sample", (exchange, request) -> {
                List<SamplingMessage> messages = List.of(new SamplingMessage(Role.USER, new TextContent("Name a color.")));
                return ((TextContent) exchange.createMessage(CreateMessageRequest.builder(messages, 10).build()).content()).text();
            });

    static void serve(McpServer.SyncSpecification<?> server, HttpServlet transport, Context context, String... paths) {
        TOOLS.forEach((name, handler) -> server.toolCall(Tool.builder(name, Map.of("type", "object")).build(), (exchange, request) -> {
            try {
                return CallToolResult.builder().addTextContent(handler.call(exchange, request)).build();
            } catch (InterruptedException e) {
                throw new IllegalStateException(e);
            }
        }));
        server.serverInfo("java", "1").requestTimeout(Duration.ofSeconds(30)).capabilities(ServerCapabilities.builder().tools(false).logging().build()).build();
        Tomcat.addServlet(context, paths[0], transport).setAsyncSupported(true);
        for (String path : paths) {
            context.addServletMappingDecoded(path, paths[0]);
        }
    }

    public static void main(String[] args) throws Exception {
        Tomcat tomcat = new Tomcat();
        tomcat.setPort(Integer.parseInt(args[0]));
        tomcat.getConnector().setProperty("address", "127.0.0.1");
        tomcat.getConnector().setProperty("bindOnInit", "false");
        Context context = tomcat.addContext("", null);
        var streamable = HttpServletStreamableServerTransportProvider.builder().build();
        serve(McpServer.sync(streamable), streamable, context, "/mcp");
        var sse = HttpServletSseServerTransportProvider.builder().messageEndpoint("/message").build();
        serve(McpServer.sync(sse), sse, context, "/sse", "/message");
        tomcat.start();
        tomcat.getServer().await();
    }
}
