# Each of the two scripts waits for the other, so they finish only if they run concurrently.
until [ -e /tmp/foreground-started ]; do sleep 0.1; done
k create namespace shop
sleep 3000 &
echo $! >opener.pid
touch /tmp/background-finished
