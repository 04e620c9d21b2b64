package paddock;

import java.io.ByteArrayOutputStream;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.dflib.jjava.jupyter.channels.DefaultReplyEnvironment;
import org.dflib.jjava.jupyter.kernel.BaseKernel;
import org.dflib.jjava.shaded.com.google.gson.Gson;
import org.dflib.jjava.shaded.com.google.gson.GsonBuilder;

/** What the server calls in JJava's process, which also runs the cells. */
public final class Interpreter {
    private static final Gson JSON = new GsonBuilder().serializeNulls().create();
    private static final int SECONDS_BEFORE_KILL = 10;
    private static final Map<String, String> saved = new HashMap<>();

    /** Adds `json` to the results of maps, collections and arrays. Code for E2B reads variables as properties. */
    public static void start() throws ReflectiveOperationException {
        applyBackpressure();
        System.getenv().forEach(System.getProperties()::putIfAbsent);
        var types = BaseKernel.notebookKernel().getRenderer().createRegistration(Object.class);
        types.preferring("application/json").register((value, context) -> {
            try {
                context.getOutputContainer().putText(String.valueOf(value));
            } catch (Error error) { // it would end the thread that serves requests
                throw new RuntimeException(error.getClass().getName() + ", in toString", error);
            }
            try {
                if (value instanceof Map || value instanceof Collection || value.getClass().isArray()) {
                    context.getOutputContainer().putData("application/vnd.paddock.json-text", JSON.toJson(value));
                }
            } catch (RuntimeException | Error notJson) {
                // The result still has its text.
            }
        });
    }

    /** Makes the kernel wait for the server, instead of dropping the messages that it reads too slowly. */
    private static void applyBackpressure() throws ReflectiveOperationException {
        var request = (DefaultReplyEnvironment) privateField(privateField(BaseKernel.notebookKernel().getIO(), "jupyterOut"), "env");
        request.getIopub().setXpubNoDrop(true);
    }

    private static Object privateField(Object owner, String name) throws ReflectiveOperationException {
        var field = owner.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field.get(owner);
    }

    /** Sets the variables of a JSON object, which is given as pieces of base64. */
    public static void setVariables(String... pieces) throws Throwable {
        var text = new String(Base64.getDecoder().decode(String.join("", pieces)), StandardCharsets.UTF_8);
        Map<?, ?> variables = JSON.fromJson(text, Map.class);
        saved.clear();
        for (var entry : variables.entrySet()) {
            var name = (String) entry.getKey();
            saved.put(name, System.getenv(name));
            set(name, (String) entry.getValue());
        }
    }

    public static void restoreVariables() throws Throwable {
        for (var entry : saved.entrySet()) {
            set(entry.getKey(), entry.getValue());
        }
    }

    /** Changes Java's copy of the environment, and libc's, which child processes inherit. null removes a variable. */
    @SuppressWarnings("unchecked")
    private static void set(String name, String value) throws Throwable {
        for (var map : List.of((Map<Object, Object>) privateField(System.getenv(), "m"), System.getProperties())) {
            map.compute(name, (key, old) -> value);
        }
        Libc.putenv(value == null ? name : name + "=" + value);
    }

    /** Ends the process if a cell ignores its interrupt. JJava would leave it running beside the later ones. */
    public static void awaitInterrupted() throws InterruptedException, ReflectiveOperationException {
        for (int tenths = 0; otherCellRuns(); tenths++) {
            if (tenths == 10 * SECONDS_BEFORE_KILL) {
                Runtime.getRuntime().halt(1);
            }
            Thread.sleep(100);
        }
        for (var stream : List.of("jupyterOut", "jupyterErr")) { // an interrupted send leaves its text there
            ((ByteArrayOutputStream) privateField(BaseKernel.notebookKernel().getIO(), stream)).reset();
        }
    }

    private static boolean otherCellRuns() {
        var stacks = Thread.getAllStackTraces();
        stacks.remove(Thread.currentThread());
        return stacks.values().stream().flatMap(Arrays::stream).anyMatch(frame -> frame.getMethodName().equals("do_it$"));
    }
}
