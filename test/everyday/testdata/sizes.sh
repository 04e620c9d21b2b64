bytes=$(($1 << 20)) cpus=$2
prints "^$bytes\$" cat /sys/fs/cgroup/memory/memory.limit_in_bytes
used=$(</sys/fs/cgroup/memory/memory.usage_in_bytes)
((used > 1 << 20 && used < bytes))

prints "^$bytes $cpus true\$" node -p "[process.constrainedMemory(), os.availableParallelism(), v8.getHeapStatistics().heap_size_limit < $bytes].join(' ')"
java -XshowSettings:system -XX:+PrintFlagsFinal -version >java.txt 2>&1
prints " MaxHeapSize += $((bytes / 4)) " grep MaxHeapSize java.txt
prints "Effective CPU Count: $cpus" grep -v = java.txt
chmod +x /usr/bin/probe
prints "^$cpus\$" probe everyday go
