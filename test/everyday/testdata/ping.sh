ping -c 1 -w 120 "$OUTSIDE"
as nobody ping -c 1 -w 120 "$OUTSIDE"
