// Restricts the name services of the static binary to those that are built into glibc.
//
// Otherwise glibc loads the shared modules that /etc/nsswitch.conf names, and some crash a static program: `systemd` does
// when a user is not in /etc/passwd.
#include <nss.h>

// The priority puts this before the sandbox's own constructor, which looks up the user.
__attribute__((constructor(101))) static void use_builtin_name_services(void) {
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("hosts", "files dns");
}
