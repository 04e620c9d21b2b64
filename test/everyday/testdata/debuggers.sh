echo 'int g; int f(int a) { return a * 2; } int main() { g = f(21); return 0; }' >a.c
gcc -g a.c -o a
prints 'f \(a=21\).*= 10' gdb -q -batch -ex 'tbreak f' -ex run -ex 'print f(5)' ./a
prints 'New value = 42' gdb -q -batch -ex 'set can-use-hw-watchpoints 0' -ex start -ex 'watch g' -ex continue ./a
if gvisor; then watched="Couldn't write debug register"; else watched='Hardware watchpoint.*New value = 42'; fi
[ "$(uname -m)" != x86_64 ] || prints "$watched" gdb -q -batch -ex start -ex 'watch g' -ex continue ./a
prints getdents strace -f sh -c 'ls; ls'

echo 'int main(int n, char **v) { char *p = __builtin_malloc(1); return p[n]; }' >overflow.c
gcc -fsanitize=address overflow.c -o overflow
prints heap-buffer-overflow ./overflow
