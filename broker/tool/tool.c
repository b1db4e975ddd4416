/* tool.c: the program `holdfast`. */
#include "broker/base/streams.h"
#include "broker/tool/tool_command.h"

int main(int argc, char **argv)
{
    streams_occupy();
    return tool_main(argc, argv);
}
