package paddock;

import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.ValueLayout;

/** This API is a preview in Java 21. It has its own file, because a cell cannot name a class of a file that uses one. */
final class Libc {
    /** Sets NAME=VALUE, or removes NAME. libc keeps the string. */
    static void putenv(String text) throws Throwable {
        var linker = Linker.nativeLinker();
        var function = linker.defaultLookup().find("putenv").orElseThrow();
        linker.downcallHandle(function, FunctionDescriptor.of(ValueLayout.JAVA_INT, ValueLayout.ADDRESS))
            .invoke(Arena.global().allocateUtf8String(text));
    }
}
