import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Map;
import java.util.Random;
import java.util.function.Function;
import org.apache.iceberg.catalog.Catalog;
import org.apache.iceberg.catalog.Namespace;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.inmemory.InMemoryCatalog;
import org.apache.iceberg.inmemory.InMemoryFileIO;
import org.apache.iceberg.io.FileIO;
import org.apache.iceberg.io.InputFile;
import org.apache.iceberg.io.OutputFile;
import org.apache.iceberg.rest.HTTPClient;
import org.apache.iceberg.rest.RESTCatalog;
import org.apache.iceberg.rest.RESTClient;

/**
 * Runs seeded operations through the REST client, and the same ones in Iceberg's in-memory catalog.
 * Prints a line of JSON for each step. Arguments: URI WAREHOUSE CREDENTIAL SUBJECT SEEDS STEPS.
 */
public class Sequences {
  /** A table or view. Its methods return the name of the operation that they chose. */
  public interface Subject {
    String create(Catalog catalog, TableIdentifier name, Random random);

    String change(Random random);

    String metadata();
  }

  /** The REST client makes a new FileIO for each load. */
  public static class SharedFiles implements FileIO {
    static final FileIO FILES = new InMemoryFileIO();

    public InputFile newInputFile(String path) {
      return FILES.newInputFile(path);
    }

    public OutputFile newOutputFile(String path) {
      return FILES.newOutputFile(path);
    }

    public void deleteFile(String path) {
      FILES.deleteFile(path);
    }
  }

  static ObjectMapper json;
  static ArrayNode requests;

  public static void main(String[] args) throws Exception {
    Method mapper = Class.forName("org.apache.iceberg.rest.RESTObjectMapper").getDeclaredMethod("mapper");
    mapper.setAccessible(true);
    json = (ObjectMapper) mapper.invoke(null);
    requests = json.createArrayNode();
    RESTCatalog rest = new RESTCatalog(Sequences::recordingClient);
    rest.initialize("rest", Map.of(
        "uri", args[0], "warehouse", args[1], "credential", args[2],
        "io-impl", SharedFiles.class.getName(), "rest-metrics-reporting-enabled", "false"));
    InMemoryCatalog memory = new InMemoryCatalog();
    memory.initialize("memory", Map.of("warehouse", "memory://reference"));
    Namespace namespace = Namespace.of(args[3]);
    rest.createNamespace(namespace);
    memory.createNamespace(namespace);

    for (int seed = 0; seed < Integer.parseInt(args[4]); seed++) {
      TableIdentifier name = TableIdentifier.of(namespace, "s" + seed);
      Subject ours = subject(args[3]), reference = subject(args[3]);
      Random seeds = new Random(seed);
      for (int step = 0; step < Integer.parseInt(args[5]); step++) {
        long choice = seeds.nextLong();
        boolean isFirst = step == 0;
        Function<Subject, String> operation = one -> isFirst
            ? one.create(one == ours ? rest : memory, name, new Random(choice))
            : one.change(new Random(choice));
        ObjectNode line = json.createObjectNode().put("seed", seed);
        requests = line.putArray("requests");
        line.set("ours", outcome(ours, operation));
        line.set("reference", outcome(reference, operation));
        System.out.println(line);
      }
    }
    System.exit(0);
  }

  static Subject subject(String className) throws Exception {
    return (Subject) Class.forName(className).getConstructor().newInstance();
  }

  static ObjectNode outcome(Subject subject, Function<Subject, String> operation) throws Exception {
    ObjectNode result = json.createObjectNode();
    try {
      result.put("operation", operation.apply(subject));
    } catch (RuntimeException error) {
      result.put("operation", "refused").put("error", error.toString());
    }
    return result.set("metadata", json.readTree(subject.metadata()));
  }

  /** Adds the body of each POST that succeeds to `requests`. */
  static RESTClient recordingClient(Map<String, String> settings) {
    RESTClient client = HTTPClient.builder(settings).uri(settings.get("uri")).build();
    InvocationHandler handler = (proxy, method, arguments) -> {
      try {
        Object response = method.invoke(client, arguments);
        if (method.getName().equals("post")) {
          requests.add(json.readTree(json.writeValueAsString(arguments[1])));
        }
        return response;
      } catch (InvocationTargetException error) {
        throw error.getCause();
      }
    };
    Class<?>[] interfaces = {RESTClient.class};
    return (RESTClient) Proxy.newProxyInstance(RESTClient.class.getClassLoader(), interfaces, handler);
  }
}
