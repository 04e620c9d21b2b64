wrap=(bwrap --ro-bind / / --dev /dev --proc /proc --tmpfs /tmp --new-session --die-with-parent)
for user in root nobody; do
	prints '^2$' as $user "${wrap[@]}" --unshare-user --unshare-pid sh -c 'echo $$'
	prints '^lo +[A-Z]+ +127.0.0.1/8 *$' as $user "${wrap[@]}" --unshare-user --unshare-net ip -4 -brief address
	prints 'Read-only' as $user "${wrap[@]}" --unshare-all touch /var/tmp/file
done
as nobody "${wrap[@]}" --unshare-net true
prints 'Creating new namespace failed' "${wrap[@]}" --unshare-net true
