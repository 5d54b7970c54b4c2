touch /tmp/foreground-started
until [ -e /tmp/background-finished ]; do sleep 0.1; done
clear
greet
