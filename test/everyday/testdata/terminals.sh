runs() { eventually prints "^$1\$" tmux display -p '#{pane_current_command}'; }
tmux new -d -x 80 -y 24 bash
for key in C-c "C-\\" C-z; do
	tmux send-keys 'sleep 999' Enter
	runs sleep
	tmux send-keys "$key"
	runs bash
done
prints pts/ ps -o tty= -C sleep

tmux send-keys 'cat >typed' Enter
runs cat
tmux send-keys wrong C-u 'good bad' C-w linx BSpace e Enter
tmux send-keys C-v C-r C-s C-q Enter C-d # Linux acts on these four
runs bash
if gvisor; then kept=$'\x16\x12\x13\x11'; else kept=$'\x12'; fi
prints $'^good line\n'"$kept\$" cat typed

tmux resize-window -x 100
eventually prints '^24 100$' stty -F "$(tmux display -p '#{pane_tty}')" size

screen -dmS session sh -c 'touch ready; head -n 1 >answer'
eventually test -e ready
screen -S session -p 0 -X stuff 'hello\n'
eventually prints '^hello$' cat answer
