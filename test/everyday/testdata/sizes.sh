bytes=$(($1 << 20)) cpus=$2
if gvisor; then limit=memory/memory.limit_in_bytes usage=memory/memory.usage_in_bytes; else limit=memory.max usage=memory.current; fi
prints "^$bytes\$" cat /sys/fs/cgroup/$limit
used=$(</sys/fs/cgroup/$usage)
((used > 1 << 20 && used < bytes))

# On cgroup v2, Debian 12's Node reports no limit, and sizes its heap by the machine's memory.
if gvisor; then reported=$bytes; else reported="($bytes)?"; fi
prints "^$reported $cpus true\$" node -p "[process.constrainedMemory(), os.availableParallelism(), v8.getHeapStatistics().heap_size_limit < $bytes].join(' ')"
java -XshowSettings:system -XX:+PrintFlagsFinal -version >java.txt 2>&1
prints " MaxHeapSize += $((bytes / 4)) " grep MaxHeapSize java.txt
prints "Effective CPU Count: $cpus" grep -v = java.txt
chmod +x /usr/bin/probe
prints "^$cpus\$" probe everyday go
