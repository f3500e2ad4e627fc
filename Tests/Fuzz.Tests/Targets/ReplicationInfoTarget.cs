using System.Text;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>A server's description of its replication, as <c>INFO replication</c> returns it.</summary>
internal sealed class ReplicationInfoTarget : IFuzzTarget
{
    public string Name => "info-replication";

    public void Read(byte[] input)
    {
        var info = ReplicationInfo.Parse(Encoding.UTF8.GetString(input));
        _ = (ReplicationInfo.Common(info, info), info.Lag, info.LagBytes);
    }
}
