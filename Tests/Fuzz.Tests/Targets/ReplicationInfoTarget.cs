using System.Text;
using AspireRedis.Coordination.Connection;
using AspireRedis.Regions;
using AspireRedis.Topology;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>A server's description of its replication, as <c>INFO replication</c> returns it.</summary>
internal sealed class ReplicationInfoTarget : IFuzzTarget
{
    public string Name => "info-replication";

    public void Read(byte[] input)
    {
        var text = Encoding.UTF8.GetString(input);
        Action[] readers =
        [
            () => ReplicationInfo.Common(ReplicationInfo.Parse(text), ReplicationInfo.Parse(text)),
            () => ReplicationHistory.Parse(text),
            () => _ = NodeFields.OfInfo(text).Replicas.Select(r => r.Seconds("lag")).ToList(),
            () => RedisNodeReport.OfServer(text),
        ];
        foreach (var read in readers)
        {
            try
            {
                read();
            }
            catch (IOException)
            {
                // The expected exception for an invalid reply.
            }
        }
    }
}
