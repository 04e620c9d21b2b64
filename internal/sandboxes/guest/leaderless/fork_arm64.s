#include "go_asm.h"
#include "textflag.h"

#define SYS_exit 93
#define SYS_rt_sigprocmask 135
#define SYS_setsid 157
#define SYS_clone 220

#define SIG_SETMASK 2
#define SIGCHLD 17
#define CLONE_VM 0x100
#define CLONE_VFORK 0x4000

#define CLONE(flags) \
	MOVD $(flags), R0; \
	MOVD ZR, R1; \
	MOVD ZR, R2; \
	MOVD ZR, R3; \
	MOVD ZR, R4; \
	MOVD $SYS_clone, R8; \
	SVC

// SETMASK sets the signal mask at R1, and stores the previous one at R2.
#define SETMASK \
	MOVD $SIG_SETMASK, R0; \
	MOVD $const_sigsetSize, R3; \
	MOVD $SYS_rt_sigprocmask, R8; \
	SVC

// func forkTwice(p *plan)
TEXT ·forkTwice(SB), NOSPLIT|NOFRAME, $0-8
	MOVD p+0(FP), R19
	ADD  $plan_blocked, R19, R1
	ADD  $plan_saved, R19, R2
	SETMASK
	CLONE(CLONE_VM|CLONE_VFORK|SIGCHLD)
	CBZ  R0, leader
	MOVD R0, plan_leader(R19)
	ADD  $plan_saved, R19, R1
	MOVD ZR, R2
	SETMASK
	RET

leader:
	MOVD $SYS_setsid, R8 // cannot fail in a new process
	SVC
	CLONE(CLONE_VM|SIGCHLD)
	CBZ  R0, program
	MOVD R0, plan_pid(R19)
	B    exit

program:
	MOVD plan_calls(R19), R20

next:
	MOVD call_number(R20), R8
	MOVD call_a1(R20), R0
	MOVD call_a2(R20), R1
	MOVD call_a3(R20), R2
	MOVD call_a4(R20), R3
	SVC
	ADD  $call__size, R20
	TBZ  $63, R0, next
	NEG  R0, R0
	MOVD R0, plan_errno(R19)

exit:
	MOVD $127, R0
	MOVD $SYS_exit, R8
	SVC
	B    exit
