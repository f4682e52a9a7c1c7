import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.concurrent.Executors;

/** Keeps numbers in the working directory, a file for each key. */
public class Store {
    private static final Path FOLDER = Path.of(".");

    public static void main(String[] arguments) throws IOException {
        HttpServer server = HttpServer.create(new InetSocketAddress("0.0.0.0", 8000), 0);
        server.createContext("/numbers/", Store::number);
        server.setExecutor(Executors.newCachedThreadPool());
        server.start();
    }

    private static void number(HttpExchange exchange) throws IOException {
        try (exchange) {
            Path file = FOLDER.resolve(Path.of(exchange.getRequestURI().getPath()).getFileName());
            if (exchange.getRequestMethod().equals("PUT")) {
                write(file, exchange.getRequestBody().readAllBytes());
                exchange.sendResponseHeaders(204, -1);
            } else if (Files.exists(file)) {
                byte[] value = Files.readAllBytes(file);
                exchange.sendResponseHeaders(200, value.length);
                exchange.getResponseBody().write(value);
            } else {
                exchange.sendResponseHeaders(404, -1);
            }
        }
    }

    /** Returns when both the content and the name of the file are on the disk. */
    private static void write(Path file, byte[] value) throws IOException {
        Path written = Files.write(Files.createTempFile(FOLDER, "new-", ""), value);
        sync(written);
        Files.move(written, file, StandardCopyOption.ATOMIC_MOVE);
        sync(FOLDER);
    }

    private static void sync(Path path) throws IOException {
        try (FileChannel channel = FileChannel.open(path)) {
            channel.force(true);
        }
    }
}
