#include "go_asm.h"
#include "textflag.h"

#define SYS_rt_sigprocmask 14
#define SYS_clone 56
#define SYS_exit 60
#define SYS_setsid 112

#define SIG_SETMASK 2
#define SIGCHLD 17
#define CLONE_VM 0x100
#define CLONE_VFORK 0x4000

#define CLONE(flags) \
	MOVQ $(flags), DI; \
	XORL SI, SI; \
	XORL DX, DX; \
	XORL R10, R10; \
	XORL R8, R8; \
	MOVL $SYS_clone, AX; \
	SYSCALL

// SETMASK sets the signal mask at SI, and stores the previous one at DX.
#define SETMASK \
	MOVQ $SIG_SETMASK, DI; \
	MOVQ $const_sigsetSize, R10; \
	MOVL $SYS_rt_sigprocmask, AX; \
	SYSCALL

// func forkTwice(p *plan)
TEXT ·forkTwice(SB), NOSPLIT|NOFRAME, $0-8
	MOVQ  p+0(FP), BX
	LEAQ  plan_blocked(BX), SI
	LEAQ  plan_saved(BX), DX
	SETMASK
	CLONE(CLONE_VM|CLONE_VFORK|SIGCHLD)
	TESTQ AX, AX
	JEQ   leader
	MOVQ  AX, plan_leader(BX)
	LEAQ  plan_saved(BX), SI
	XORL  DX, DX
	SETMASK
	RET

leader:
	MOVL  $SYS_setsid, AX // cannot fail in a new process
	SYSCALL
	CLONE(CLONE_VM|SIGCHLD)
	TESTQ AX, AX
	JEQ   program
	MOVQ  AX, plan_pid(BX)
	JMP   exit

program:
	MOVQ plan_calls(BX), R12

next:
	MOVQ  call_number(R12), AX
	MOVQ  call_a1(R12), DI
	MOVQ  call_a2(R12), SI
	MOVQ  call_a3(R12), DX
	MOVQ  call_a4(R12), R10
	SYSCALL
	ADDQ  $call__size, R12
	TESTQ AX, AX
	JPL   next
	NEGQ  AX
	MOVQ  AX, plan_errno(BX)

exit:
	MOVQ $127, DI
	MOVL $SYS_exit, AX
	SYSCALL
	JMP  exit
