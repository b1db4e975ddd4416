/* later_version.h: what is said of stored bytes that a later version of holdfastd
 * wrote.
 *
 * Somebody may go back to this version after a later one has run. Its data is whole,
 * and this version must leave it so: a start ends with HF_E_VERSION_UNSUPPORTED and the
 * sentence below, and changes nothing on the disk.
 *
 * So in every stored format the magic, the checksum with what it covers, and the
 * version keep their places for ever. They are looked at before any length or content.
 * What is damaged has a wrong checksum; what is of a later version has a right one. */
#ifndef HF_PROTO_LATER_VERSION_H
#define HF_PROTO_LATER_VERSION_H

/* Follows the name of what was read and a colon, or " was ". */
#define LATER_VERSION     LATER_VERSION_WHY ": " LATER_VERSION_REMEDY
#define LATER_VERSION_WHY "written by a later version of holdfastd"
#define LATER_VERSION_REMEDY                                                           \
    "run that version; nothing is damaged, so do not "                                 \
    "remove anything"
/* The same of a version from so long ago that this one cannot read it any more. */
#define EARLIER_VERSION                                                                \
    "written by an earlier version of holdfastd than this one can read: run that "     \
    "version, and upgrade one release at a time; nothing is damaged, so do not "       \
    "remove anything"

#endif
