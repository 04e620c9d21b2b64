python3 -c 'import socket; socket.socket(socket.AF_INET, socket.SOCK_RAW, 1)'
prints '127.0.0.1 +0.0%' as nobody mtr -nr -c 1 127.0.0.1
